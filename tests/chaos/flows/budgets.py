"""Nested runs that exceed their budget, and that are cancelled while they grow. The checker applies I38 and I39."""

from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from common.domain.status import Status
from common.features.workflows.dependencies import WorkflowTaskState
from common.store.tasks import TaskStore
from dts_client import Client
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.background import BackgroundLoad
from tests.chaos.flows.runs import RUN_TIMEOUT
from tests.chaos.load import answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

BUDGET, RUN_INTERVAL = 300, 8.0
OUTER, INNER = "nested", "nested-part"


class BudgetLoad(BackgroundLoad):
    """The runs send their messages to `notify`, because their failures are intended."""

    name = "budgets"
    holds = "each run over its budget failed, each cancelled run ended, and all of them cleaned up"

    def __init__(self, client: Client, store: TaskStore, journal: Journal, notify: str) -> None:
        super().__init__("the budgets", (self._run, RUN_INTERVAL))
        self._client, self._store, self._notify, self._command = client, store, notify, journal.task(0.05)
        self._too_large, self._cancelled = list[str](), list[str]()

    def start(self) -> None:
        task = {"content": self._command, **REPEATABLE}
        listing = task | {"content": f'{self._command}; seq "$PARAM_COUNT" > "$TASK_RETURN"', "returns": "lines"}
        self._put(INNER, {"count": {"type": "integer"}}, list=listing, each=task | {"forEach": {"task": "list"}})
        self._put(
            OUTER,
            {"counts": {"type": "list", "of": "integer"}},
            parts={"job": INNER, "forEach": {"from": "counts"}, "params": {"count": {"from": "item"}}},
            clean={"job": INNER, "params": {"count": 1}, "needs": ["parts"], "when": "always"},
        )
        self._run(0)
        super().start()

    def stop(self) -> None:
        self.join()
        # `problems` names what is missing.
        with suppress(WaitTimeout):
            until(lambda: not any(self.problems()), RUN_TIMEOUT, every=0.5)

    def task_ids(self) -> list[str]:
        return [task_id for run_id in (*self._too_large, *self._cancelled) for task_id in self._tasks(run_id)]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        for run_id in (*self._too_large, *self._cancelled):
            tasks = self._tasks(run_id)
            if (status := tasks[f"{run_id}.clean"].status) is not Status.SUCCESS:
                yield f"the clean-up of {run_id} is {status}"
            refused = sum("DTS_RUN_BUDGET" in task.error for task in tasks.values() if task.name == "each")
            if refused != (run_id in self._too_large):
                yield f"{refused} steps of {run_id} have exceeded its budget"

    def _run(self, number: int) -> None:
        def start(name: str, counts: list[int]) -> str:
            request_id = f"{name}-{number}"
            return answered(lambda: self._client.run_job(OUTER, {"counts": counts}, request_id=request_id)).run_id

        self._too_large.append(start("large", [2, BUDGET - 1]))
        self._cancelled.append(run_id := start("cancelled", [3] * 6))
        answered(lambda: self._client.wait_for_workflow(run_id, 0.2 * (1 + number % 5)))
        answered(lambda: self._client.cancel_workflow(run_id))

    def _tasks(self, run_id: str) -> dict[str, WorkflowTaskState]:
        """Return the tasks of a run and of its child runs, by their ids."""
        (stored,) = self._store.workflows([run_id])
        found = {}
        for task in self._store.members(stored) if stored else ():
            found |= {f"{run_id}.{task.name}": task, **(self._tasks(task.child) if task.child else {})}
        return found

    def _put(self, job: str, params: dict[str, Any], **tasks: Any) -> None:
        answered(lambda: self._client.put_job(job, params=params, workflow={"tasks": tasks, "notify": self._notify}))
