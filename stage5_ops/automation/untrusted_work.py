"""What the agents would do with work that no admin wrote. The admission refuses work that they all refuse."""

import time
from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from common.domain.task import TaskSpec
from common.features.admission.work import Work
from common.features.basic_store import BasicStore
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.jobs.job_run import MayBeRun
from common.features.stage5.teams.store import read_project_of
from common.features.stage5.trust import REFUSE, SANDBOX, untrusted_policy
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import phrase
from common.text.timestamps import to_seconds_or_zero

_EXPECTED_FOR = 7 * 86_400
"""For how many seconds an absent agent is expected back."""
_FRESH = 1.0
"""For how many seconds one reading of the agents lets work in."""


class AgentPolicies:
    """The DTS_UNTRUSTED of the agents that are connected or expected back, read once. Raises Unavailable."""

    def __init__(self, store: BasicStore) -> None:
        self._store = store.extended(TaskStore)
        self.read_at = time.monotonic()
        since = time.time() - _EXPECTED_FOR
        self._agents: Mapping[str, Mapping[str, Any]] = {
            name: entry
            for name, entry in self._store.seen_agents().items()
            if not entry.get("revoked") and to_seconds_or_zero(entry.get("at")) > since
        }
        self._ownerships = self._store.ownerships()

    def all_refuse(self, tasks: Iterable[TaskSpec], project: str) -> bool:
        """Return whether one of these untrusted tasks fits only agents that refuse it, and one of them is connected."""
        for task in _one_of_each_kind(tasks):
            if any(policy != REFUSE for _, policy in self._fitting(task, project)):
                continue
            # An agent that is away may be restarting with another value.
            names = [name for name, _ in self._fitting(task, project)]
            if any(self._store.leases(names).values()):
                return True
        return False

    def impose_sandbox(self, tasks: Iterable[TaskSpec], project: str) -> bool:
        """Return whether one of these untrusted tasks can get a sandbox that it has not asked for."""
        # A call of a URL works in the same way there.
        unaware = _one_of_each_kind(task for task in tasks if not (task.sandbox or task.http))
        return any(policy == SANDBOX for task in unaware for _, policy in self._fitting(task, project))

    def _fitting(self, task: TaskSpec, project: str) -> Iterator[tuple[str, str]]:
        """Yield the name and the policy of each agent of the project that has the task's type and labels."""
        # Only the parameters of a run decide a label with a placeholder.
        wanted = {(name, value) for name, value in task.labels.items() if not value.startswith("{from: ")}
        for name, entry in self._agents.items():
            labels = {**json_object(entry.get("labels") or "{}"), AGENT_LABEL: name}
            serves = self._ownerships[name].serves(project)
            if serves and task.type in entry.get("types", task.type).split(",") and wanted <= labels.items():
                yield name, untrusted_policy(entry)


_last_read: dict[BasicStore, AgentPolicies] = {}
"""It has one entry at most, because a process has one store."""


def refuse_if_no_agent_accepts(store: BasicStore, work: Work) -> None:
    """Raise Rejected if this new work of an operator would wait for ever. Raises Unavailable."""
    runs = [part for part in work.around or work.tasks if isinstance(part, MayBeRun)]
    # The child of a trusted task is trusted, although its caller is no admin.
    if runs and all(run.trust and run.trust.trusted for run in runs):
        return
    last = _last_read.get(store)
    if last and time.monotonic() - last.read_at < _FRESH and not last.all_refuse(work.tasks, work.project):
        return
    _last_read.clear()
    policies = _last_read[store] = AgentPolicies(store)
    # Repeating a request that was accepted must still be safe.
    if policies.all_refuse(work.tasks, work.project) and not work.is_stored():
        english = "no agent can run this: a command that no admin wrote needs a sandbox, and no agent offers one. {}"
        raise work.refusal(phrase("untrusted.refused", english, ways_out()))


def ways_out() -> str:
    """Return what to do about untrusted work that all agents refuse."""
    english = (
        "Let an admin submit or store it. Or restart an agent with `--untrusted sandbox`, which needs bubblewrap, "
        "or with `--untrusted run`, which gives operators its whole machine; see `dts docs sandbox`"
    )
    return phrase("untrusted.ways-out", english)


def sandbox_warnings(store: BasicStore, name: str, tasks: Iterable[TaskSpec]) -> list[str]:
    """Return the warning for the job or schedule with this id, if no admin stores it. Raises Unavailable."""
    return sandbox_warnings_by_id(store, {name: tasks}).get(name, [])


def sandbox_warnings_by_id(store: BasicStore, tasks_by_id: Mapping[str, Iterable[TaskSpec]]) -> dict[str, list[str]]:
    """Like `sandbox_warnings` for several definitions, with one reading of the agents."""
    policies = AgentPolicies(store)
    return {
        name: [sandbox_warning()]
        for name, tasks in tasks_by_id.items()
        if policies.impose_sandbox(tasks, read_project_of(store.redis, store.keys, name))
    }


def sandbox_warning(count: int = 1) -> str:
    """Return what the author of this many jobs or schedules must know if `impose_sandbox` holds."""
    if count > 1:
        english = (
            "they will run in a sandbox, because no admin stored them. They can't change the machine's files there, "
            "and don't see home directories, /srv or /var. Let an admin store those that need the machine, and set "
            "`sandbox: true` in the others"
        )
        return phrase("untrusted.sandboxes", english)
    english = (
        "it will run in a sandbox, because no admin stored it. It can't change the machine's files there, and doesn't "
        "see home directories, /srv or /var. If it needs them, let an admin store it; otherwise set `sandbox: true`"
    )
    return phrase("untrusted.sandbox", english)


def _one_of_each_kind(tasks: Iterable[TaskSpec]) -> list[TaskSpec]:
    # A step that names a job has no command: it runs with the trust of that job.
    commands = (task for task in tasks if task.content or task.http)
    return list({(task.type, *task.labels.items()): task for task in commands}.values())
