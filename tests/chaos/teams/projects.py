"""Two projects with a machine each. Billing has a quota, and again and again lends its machine to the shop."""

import itertools
import math
from collections.abc import Callable, Iterator
from typing import Any

from common.domain.status import IN_PROGRESS
from common.store.tasks import TaskStore
from dts_client import Client, Status
from dts_tools.doctor.history.machine_owners import check_machine_owners, read_owner_log
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.history.records import TaskRecords
from dts_tools.lab.until import until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.support.journal import Journal

LENT = "billing1"
MAX_RUNNING, STEP_INTERVAL, WAIT_TIMEOUT = 2, 1.5, 300
Join = Callable[[str, str], object]
"""A function that starts a joined agent, given its name and a join token."""


class ProjectLoad(BackgroundLoad):
    """`connect` returns a client with a token; the admin's for ''."""

    name = "projects"
    holds = "a project kept to its quota, and a guest ran on a lent machine, but only during a loan"

    def __init__(
        self,
        connect: Callable[[str], Client],
        join: Join,
        store: TaskStore,
        reader: TaskRecordsReader,
        journal: Journal,
    ) -> None:
        super().__init__("projects", (self._burst, STEP_INTERVAL), (self._loan, STEP_INTERVAL))
        self._connect, self._join, self._store, self._journal = connect, join, store, journal
        self._reader = reader
        self._leads: dict[str, Client] = {}
        self._task_ids: list[str] = []

    def start(self) -> None:
        admin = self._connect("")
        self._add(admin, "billing", max_running=MAX_RUNNING)
        self._add(admin, "shop")
        super().start()

    def stop(self) -> None:
        self.join()

    def task_ids(self) -> list[str]:
        """Return billing's tasks. Those of the shop can't write the journal from a sandbox, so `_loan` checks them."""
        return self._task_ids

    def problems(self) -> Iterator[str]:
        yield from dict.fromkeys(self.wrong)

    def _add(self, admin: Client, project: str, **quotas: int) -> None:
        answered(lambda: admin.add_project(project, **quotas))
        names = (f"{project}-lead-{number}" for number in itertools.count())
        token = answered(lambda: admin.create_token(next(names), "admin", projects=project))["token"]
        lead = self._leads[project] = self._connect(token)
        self._join(f"{project}1", answered(lambda: lead.create_join_token({"team": project}))["token"])
        until(
            lambda: self._store.leases([f"{project}1"])[f"{project}1"], WAIT_TIMEOUT, what=f"the machine of {project}"
        )

    def _burst(self, number: int) -> None:
        task_ids = [self._submit("billing", f"{number}-{part}", self._journal.task(0.1)) for part in range(4)]
        self._task_ids += task_ids
        changes = sorted(
            (entry.at, (entry.after in IN_PROGRESS) - (entry.before in IN_PROGRESS))
            for records in self._ended(task_ids)
            for entry in records.entries
        )
        if (most := max(itertools.accumulate(change for _, change in changes))) > MAX_RUNNING:
            self.wrong.append(f"{most} of {task_ids} were at agents at once")

    def _loan(self, number: int) -> None:
        """One task must use the lent machine. Others are on their way while the loan ends, or come after that."""
        owner, guest = self._leads["billing"], self._leads["shop"]
        answered(lambda: owner.share_agent(LENT, "shop"))
        answered(lambda: guest.accept_agent(LENT))
        ended = self._ended([self._submit("shop", f"{number}-guest", labels={"team": "billing"})])
        task_ids = [self._submit("shop", f"{number}-during-{part}", sandbox=True) for part in range(2)]
        task_ids.append(plain := self._submit("shop", f"{number}-plain"))
        answered(lambda: owner.loans() and owner.unshare_agent(LENT, "shop"))
        task_ids += [self._submit("shop", f"{number}-after-{part}") for part in range(2)]
        ended += self._ended(task_ids)
        if any(entry.boot[0] == LENT for entry in self._records(plain).entries):
            self.wrong.append(f"{plain} went to {LENT}, although a machine of its project fits")
        owners = answered(lambda: read_owner_log(self._store.redis, self._store.keys))
        self.wrong += [str(found) for task in ended for found in check_machine_owners(task, owners, (), math.inf)]

    def _submit(self, project: str, name: str, content: str = "sleep 0.1", **fields: Any) -> str:
        return answered(lambda: self._leads[project].submit(content, task_id=f"{project}-{name}", **fields)).task_id

    def _ended(self, task_ids: list[str]) -> list[TaskRecords]:
        """Wait until the tasks have ended, and return their records, also from the archive."""
        return [self._records(task_id) for task_id in task_ids]

    def _records(self, task_id: str) -> TaskRecords:
        def status() -> Status | None:
            task = answered(lambda: self._store.get(task_id))
            return task.status if task and task.status.final else None

        if (end := until(status, WAIT_TIMEOUT, every=0.2, what=f"the end of {task_id}")) is not Status.SUCCESS:
            self.wrong.append(f"{task_id} is {end}")
        return answered(lambda: next(iter(self._reader.of([task_id]))))
