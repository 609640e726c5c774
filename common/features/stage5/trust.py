"""Whether an admin has authorized a task, and which results of other tasks it gets (docs/security.md)."""

import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field, replace

from common.domain.tracing import caller

# The values of `Trust.input`: from which needed tasks a task gets output, values and artifacts.
# It always sees their status.
ANY = ""
FROM_TRUSTED = "trusted"
NOTHING = "none"

# What an agent does with untrusted tasks: the values of DTS_UNTRUSTED, and of `untrusted` in its lease.
RUN = "run"
REFUSE = "refuse"
SANDBOX = "sandbox"

# The kinds of tasks that some agents can't take. The scheduler treats them like fields that an agent lacks.
NOT_TRUSTED = "untrusted"
WITHHELD = "withheld"
SHARED = "sharedValues"
PROGRESS = "progress"
KINDS = frozenset({NOT_TRUSTED, WITHHELD, SHARED, PROGRESS})

USES_PROGRESS = "usesProgress"
"""The field of a hash that has `Trust.uses_progress`."""
ROLLOUT = "inRollout"
"""The field of a hash that has `Trust.in_rollout`, and the kind of task that no borrowed machine takes."""
SUBTASK = "subtask"
"""The field of a hash that has `Trust.is_subtask`, and the only kind of task that a stopping agent may still take."""
ORIGIN = "jobOrigin"
"""The field of a hash that has `Trust.origin`."""
SOURCE = "submittedFrom"
"""The field of a workflow, or of a task with `reuse`, that identifies the token or schedule that has created it."""
UNTRUSTED_INPUT = "untrustedInput"
"""The field of a hash or grant that has `Trust.untrusted_input`."""
REUSE_GROUP = "reuseGroup"
"""The field of a grant that has `Task.reuse_group`. It is never stored."""


@dataclass(frozen=True, slots=True)
class Submitter:
    """The attempt that submits a task or workflow with its token."""

    task_id: str
    attempt: int
    inherit_priority: frozenset[str] = frozenset()
    """The ids of the tasks, or the names of the steps, that were submitted without a priority."""
    own_env: Mapping[str, Mapping[str, str]] = field(default_factory=dict, compare=False)
    """By the same ids or names, the `env` with which each was submitted."""


@dataclass(frozen=True, slots=True)
class Trust:
    """What the server has decided about a task or workflow. No request can set it."""

    trusted: bool = False
    input: str = ANY
    withheld: str = ""
    """The names of the needed tasks whose results it does not get, as its error shows them."""
    untrusted_input: str = field(default="", compare=False, kw_only=True)
    """If only its input makes it untrusted: the needed tasks that cause this, as its error shows them."""
    written_by: Sequence[str] = ()
    """Who wrote the definitions that it comes from. Only workflows store that."""
    shared: bool = False
    """Whether it has placeholders for values that it gets at its start (common.features.stage5.flows.shared_values)."""
    guest: bool = False
    """Whether this attempt runs on a machine of another project. Only the start gate sets it."""
    sandbox_imposed: bool = False
    """Whether this attempt runs in a sandbox that its task has not asked for. Only the agent sets it."""
    submitter: Submitter | None = None
    """Only for new work: the store makes it a descendant of that task, or refuses it if the attempt has ended."""
    origin: str = ""
    """For a descendant of a job's run: the text of its `Origin` (common.features.stage5.jobs.job_run)."""
    in_rollout: bool = False
    """Whether it is a task of `onEach`, or of a child run below such a step."""
    is_subtask: bool = False
    """Whether another task has submitted it, or its workflow."""
    uses_progress: bool = False
    """Whether its command names $TASK_PROGRESS, or an attempt has written to that file."""
    schedule: str = ""
    """Only for the new run of a schedule: identifies that schedule with its present definition."""

    def also_by(self, authors: Iterable[str]) -> Trust:
        """Return it with more authors. Only those with a token or login count: others can't approve anyway."""
        authenticated = {author for author in authors if "/" in author}
        return replace(self, written_by=sorted({*self.written_by, *authenticated}))

    def task_fields(self, *, needs: bool) -> list[str]:
        """Return the names and values for the hash of a task. `needs`: whether it needs other tasks."""
        fields = []
        if self.trusted:
            fields += ["trusted", "1"]
        if needs and self.input:
            fields += ["input", self.input]
            if self.withheld:
                fields += ["withheld", self.withheld]
        if self.untrusted_input:
            fields += [UNTRUSTED_INPUT, self.untrusted_input]
        if self.in_rollout:
            fields += [ROLLOUT, "1"]
        if self.submitter:
            fields += ["submittedBy", self.submitter.task_id, "submittedIn", str(self.submitter.attempt)]
            fields += [SUBTASK, "1"]
        if self.origin:
            fields += [ORIGIN, self.origin]
        return fields

    def source_fields(self) -> list[str]:
        """Return the name and value of the field SOURCE for new work, or nothing if its source is unknown."""
        source = self.schedule or caller.get().token_id
        return [SOURCE, source] if source else []

    def workflow_fields(self) -> list[str]:
        """Return the names and values for the hash of a workflow."""
        fields = self.task_fields(needs=False) + self.source_fields()
        if self.written_by:
            fields += ["writtenBy", json.dumps(self.written_by)]
        return fields

    @classmethod
    def of(cls, fields: Mapping[str, str]) -> Trust:
        """Read the hash of a task. A task that an earlier release stored is not trusted."""
        trusted = fields.get("trusted") == "1"
        if not any(map(fields.get, _RARE_FIELDS)):
            # Most tasks share these two objects.
            return TRUSTED if trusted else UNTRUSTED
        return cls(
            trusted=trusted,
            input=fields.get("input", ANY),
            withheld=fields.get("withheld", ""),
            untrusted_input=fields.get(UNTRUSTED_INPUT, ""),
            shared=bool(fields.get(SHARED)),
            guest="guest" in fields,
            origin=fields.get(ORIGIN, ""),
            in_rollout=bool(fields.get(ROLLOUT)),
            is_subtask=bool(fields.get(SUBTASK)),
            uses_progress=bool(fields.get(USES_PROGRESS)),
        )

    @property
    def kinds(self) -> frozenset[str]:
        """The kinds that apply to the task, out of KINDS, ROLLOUT and SUBTASK."""
        kinds = frozenset() if self.trusted else _NOT_TRUSTED
        if self.shared:
            kinds |= {SHARED}
        if self.in_rollout:
            kinds |= {ROLLOUT}
        if self.is_subtask:
            kinds |= {SUBTASK}
        if self.uses_progress:
            kinds |= {PROGRESS}
        if self.withheld:
            kinds |= {WITHHELD}
        return kinds


TRUSTED = Trust(trusted=True)
UNTRUSTED = Trust()
_BY_ADMIN = Trust(trusted=True, input=FROM_TRUSTED)
_NOT_TRUSTED = frozenset({NOT_TRUSTED})
_RARE_FIELDS = ("input", "withheld", UNTRUSTED_INPUT, SHARED, "guest", ORIGIN, ROLLOUT, SUBTASK, USES_PROGRESS)


def trust_of(*, by_admin: bool) -> Trust:
    """Return the trust of work that names no job."""
    return _BY_ADMIN if by_admin else UNTRUSTED


def callers_trust() -> Trust:
    """Return the trust of work that the current caller has written."""
    return trust_of(by_admin=caller.get().trusted)


def gives(wanted: str | None, trusted: bool) -> bool:
    """Return whether a task gets the results of a task that it needs.

    `wanted` is the `input` of the first task, and `trusted` says whether the needed task is trusted.
    """
    if not wanted:
        return True
    return wanted == FROM_TRUSTED and trusted


def untrusted_policy(lease: Mapping[str, str]) -> str:
    """Return what the agent with this lease does with untrusted tasks.

    A joined agent gets them only if its lease says so. The direct agents of stages 1 to 4 run all tasks.
    """
    return lease.get("untrusted") or (REFUSE if "joined" in lease else RUN)


def kinds_refused(lease: Mapping[str, str]) -> frozenset[str]:
    """Return the KINDS that the agent with this lease must not get."""
    refused: frozenset[str] = frozenset()
    if untrusted_policy(lease) == REFUSE:
        refused = _NOT_TRUSTED
    known = set(lease.get("fields", "").split(","))
    if PROGRESS not in known:
        refused |= {PROGRESS}
    if "joined" in lease:
        return refused
    if "secrets" in known:
        # Such an agent gets its tasks from a task-manager, which adds the shared values.
        known.add(SHARED)
    # A direct agent reads the results of needed tasks itself. Unless its lease names these kinds, it may be a
    # custom agent that would withhold none.
    return refused | ({WITHHELD, SHARED} - known)
