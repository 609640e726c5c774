"""Trees of tasks that submit each other without end, until the first task is cancelled."""

import shlex
import sys
from collections.abc import Iterator
from functools import partial

from common.store.tasks import TaskStore
from dts_client import Client, Task
from dts_tools.doctor.history.families import FamilyCheck
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.lab.until import until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.support.journal import Journal

SUBMIT_INTERVAL, WAIT_TIMEOUT = 4, 300
GROW = """
import os, dts_client
command, delay = os.environ["COMMAND"], int(os.environ["DELAY"])
for side in ("left", "right"):
    dts_client.Client().submit(
        command, request_id=side, submits=True, delay=delay, retries=10, on_agent_lost="requeue",
        env={"COMMAND": command, "DELAY": str(3 * delay)},
    )
"""
"""Each generation waits longer, so that a tree stays small while a fault delays its cancel."""


class FamilyLoad(BackgroundLoad):
    name = "families"
    holds = "a cancel ended all descendants of a task, and no repeated attempt submitted a child twice"

    def __init__(self, admin: Client, store: TaskStore, journal: Journal) -> None:
        super().__init__("families", (self._tree, SUBMIT_INTERVAL))
        self._admin, self._reader = admin, TaskRecordsReader(store.redis, store.keys)
        self._command = journal.task(meanwhile=f"{shlex.quote(sys.executable)} -c {shlex.quote(GROW)} || exit 1")
        self._task_ids: list[str] = []

    def stop(self) -> None:
        self.join()

    def task_ids(self) -> list[str]:
        return self._task_ids

    def problems(self) -> Iterator[str]:
        yield from dict.fromkeys(self.wrong)

    def _tree(self, number: int) -> None:
        """Every second root still runs at its cancel. The others have ended by then."""
        root, env = f"family-{number}", {"COMMAND": self._command, "DELAY": "1"}
        command = f"{self._command}; sleep {WAIT_TIMEOUT * (number % 2)}"
        submit = partial(self._admin.submit, env=env, submits=True, retries=10, on_agent_lost="requeue")
        answered(lambda: submit(command, task_id=root))
        until(lambda: len(tasks := self._family(root)) > 3 or _ended(tasks), within=WAIT_TIMEOUT, every=0.5)
        answered(lambda: self._admin.cancel([root]))
        task_ids = [task.task_id for task in self._family(root)]
        self._task_ids += task_ids
        until(lambda: _ended(self._family(root)), within=WAIT_TIMEOUT, every=0.5)
        self.wrong += answered(lambda: self._violations(task_ids))
        family = self._family(root)
        if len(family) != len(task_ids):
            self.wrong.append(f"the family of {root} has grown after its cancel")
        if len(family) <= 3 and not any(task.lost for task in family):
            self.wrong.append(f"the family of {root} has ended without grandchildren")
        self.wrong += [f"{task.task_id} has more than two children" for task in family if len(_children(task)) > 2]

    def _family(self, task_id: str) -> list[Task]:
        task = answered(lambda: self._admin.get(task_id))
        assert task, f"{task_id} is lost"
        return [task, *(below for child in _children(task) for below in self._family(child))]

    def _violations(self, task_ids: list[str]) -> list[str]:
        """Apply the checker's rules now, because the tasks soon leave Redis."""
        check = FamilyCheck(self._reader.fields, self._reader.now())
        for records in self._reader.of(task_ids):
            check.note(records)
        return [str(violation) for violation in check.violations()]


def _children(task: Task) -> list[str]:
    return list(task.submitted["tasks"]) if task.submitted else []


def _ended(tasks: list[Task]) -> bool:
    return all(task.status.final for task in tasks)
