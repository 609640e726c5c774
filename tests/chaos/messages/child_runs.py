"""Runs that fail in their child runs. Both have the default receiver, so the rule for messages checks them."""

from collections.abc import Iterator
from functools import partial

from common.domain.status import Status
from dts_client import Client
from dts_client.jobs import Run
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

OUTER, CHILD, STEP = "fails-outside", "fails-inside", "step"
RUN_INTERVAL = 10.0


class FailingChildLoad(BackgroundLoad):
    name = "children"
    holds = "each run has failed with its child run"

    def __init__(self, client: Client, journal: Journal) -> None:
        super().__init__("the failing child runs", (self._run, RUN_INTERVAL))
        self._client, self._journal = client, journal

    def start(self) -> None:
        fails = {"content": f'{self._journal.task(0.05)}; echo "$TASK_ID is broken"; exit 3', **REPEATABLE}
        for job, step in ((CHILD, fails), (OUTER, {"job": CHILD})):
            answered(partial(self._client.put_job, job, workflow={"tasks": {STEP: step}}))
        self._run(0)
        super().start()

    def stop(self) -> None:
        self.join()

    def task_ids(self) -> list[str]:
        return [f"{run.run_id}.{STEP}" for run in self._runs()]

    def problems(self) -> Iterator[str]:
        yield from self.wrong
        yield from (f"the run {run.run_id} is {run.status}" for run in self._runs() if run.status is not Status.FAILED)

    def _run(self, number: int) -> None:
        answered(lambda: self._client.run_job(OUTER, request_id=str(number)))

    def _runs(self) -> list[Run]:
        return answered(lambda: [*self._client.job_runs(OUTER), *self._client.job_runs(CHILD)])
