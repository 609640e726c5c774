"""Whether an admin stands behind a task, and which results of other tasks it gets (docs/security.md). Internal."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, replace

from common.domain.tracing import caller

ANY, FROM_TRUSTED, NOTHING = "", "trusted", "none"
"""From which needed tasks a task gets output, values and artifacts. It always sees their status."""
RUN, REFUSE, SANDBOX = "run", "refuse", "sandbox"
"""What an agent does with untrusted tasks: the values of DTS_UNTRUSTED, and of `untrusted` in its lease."""
NOT_TRUSTED, WITHHELD, SHARED = "untrusted", "withheld", "sharedValues"
"""The kinds of tasks that some agents can't take. The scheduler treats them like fields that an agent lacks."""
PROGRESS, USES_PROGRESS = "progress", "usesProgress"
"""One more such kind, and the field of a hash that has `Trust.uses_progress`."""
KINDS = frozenset({NOT_TRUSTED, WITHHELD, SHARED, PROGRESS})
ROLLOUT = "inRollout"
"""The field of a hash that has `Trust.in_rollout`, and the kind of task that no borrowed machine takes."""
ORIGIN = "jobOrigin"
"""The field of a hash that has `Trust.origin`."""


@dataclass(frozen=True, slots=True)
class Submitter:
    """The attempt that submits a task or workflow with its token."""

    task_id: str
    attempt: int
    inherit_priority: frozenset[str] = frozenset()
    """The ids of the tasks, or the names of the steps, that were submitted without a priority."""


@dataclass(frozen=True, slots=True)
class Trust:
    """What the server has decided about a task or workflow. No request can set it."""

    trusted: bool = False
    input: str = ANY
    withheld: str = ""
    """The names of the needed tasks whose results it does not get, as its error shows them."""
    written_by: Sequence[str] = ()
    """Who wrote the definitions that it comes from. Only workflows store that."""
    shared: bool = False
    """Whether it has placeholders for values that it gets at its start (common.features.stage5.flows.shared_values)."""
    guest: bool = False
    """Whether this attempt runs on a machine of another project. Only the start gate sets it."""
    submitter: Submitter | None = None
    """Only for new work: the store makes it a descendant of that task, or refuses it if the attempt has ended."""
    origin: str = ""
    """For a descendant of a job's run: the text of its `Origin` (common.features.stage5.jobs.job_run)."""
    in_rollout: bool = False
    """Whether it is a task of `onEach`, or of a child run below such a step."""
    uses_progress: bool = False
    """Whether its command names $TASK_PROGRESS, or an attempt has written to that file."""

    def also_by(self, authors: Iterable[str]) -> "Trust":
        """Return it with more authors. Only those with a token or login count: others can't approve anyway."""
        return replace(self, written_by=sorted({*self.written_by, *(one for one in authors if "/" in one)}))

    def task_fields(self, *, needs: bool) -> list[str]:
        """Return the names and values for the hash of a task. `needs`: whether it needs other tasks."""
        flat = ["trusted", "1"] if self.trusted else []
        if needs and self.input:
            flat += ["input", self.input, *(("withheld", self.withheld) if self.withheld else ())]
        if self.in_rollout:
            flat += [ROLLOUT, "1"]
        if self.submitter:
            flat += ["submittedBy", self.submitter.task_id, "submittedIn", str(self.submitter.attempt)]
        return [*flat, ORIGIN, self.origin] if self.origin else flat

    def workflow_fields(self) -> list[str]:
        """The same for the hash of a workflow."""
        return self.task_fields(needs=False) + (["writtenBy", json.dumps(self.written_by)] if self.written_by else [])

    @classmethod
    def of(cls, fields: Mapping[str, str]) -> "Trust":
        """Read the hash of a task. One of an earlier release is not trusted."""
        trusted = fields.get("trusted") == "1"
        if any(map(fields.get, ("input", "withheld", SHARED, "guest", ORIGIN, ROLLOUT, USES_PROGRESS))):
            shared, guest, in_rollout = bool(fields.get(SHARED)), "guest" in fields, bool(fields.get(ROLLOUT))
            wanted, withheld, origin = fields.get("input", ANY), fields.get("withheld", ""), fields.get(ORIGIN, "")
            return cls(
                trusted,
                wanted,
                withheld,
                shared=shared,
                guest=guest,
                origin=origin,
                in_rollout=in_rollout,
                uses_progress=bool(fields.get(USES_PROGRESS)),
            )
        return TRUSTED if trusted else UNTRUSTED

    @property
    def kinds(self) -> frozenset[str]:
        """Those of the KINDS and ROLLOUT that the task is of."""
        kinds = frozenset() if self.trusted else _NOT_TRUSTED
        kinds = kinds | {SHARED} if self.shared else kinds
        kinds = kinds | {ROLLOUT} if self.in_rollout else kinds
        kinds = kinds | {PROGRESS} if self.uses_progress else kinds
        return kinds | {WITHHELD} if self.withheld else kinds


TRUSTED, UNTRUSTED = Trust(trusted=True), Trust()
_BY_ADMIN, _NOT_TRUSTED = Trust(trusted=True, input=FROM_TRUSTED), frozenset({NOT_TRUSTED})


def trust_of(*, by_admin: bool) -> Trust:
    """Return the trust of work that names no job."""
    return _BY_ADMIN if by_admin else UNTRUSTED


def callers_trust() -> Trust:
    """Return the trust of work that the current caller has written."""
    return trust_of(by_admin=caller.get().trusted)


def gives(wanted: str | None, trusted: bool) -> bool:
    """Return whether a task with this `input` gets the results of a task that is `trusted`, or is not."""
    return not wanted or (wanted == FROM_TRUSTED and trusted)


def kinds_refused(lease: Mapping[str, str]) -> frozenset[str]:
    """Return the KINDS that the agent with this lease must not get."""
    refused = _NOT_TRUSTED if lease.get("untrusted") == REFUSE else frozenset()
    known = set(lease.get("fields", "").split(","))
    refused |= {PROGRESS} - known
    if "joined" in lease:
        return refused
    if "secrets" in known:
        # Such an agent gets its tasks from a task-manager, which adds the shared values.
        known.add(SHARED)
    # A direct agent reads the results of needed tasks itself, and those of 0.5.0 would withhold none.
    return refused | ({WITHHELD, SHARED} - known)
