"""A payout whose every scheduled time counts, through outages of its bank, pauses and repairs."""

from collections import defaultdict
from collections.abc import Iterable, Iterator
from functools import partial
from pathlib import Path
from typing import Any

from common.domain.status import Status
from common.text.timestamps import from_seconds, to_seconds
from dts_client import Client
from dts_client.jobs import Run
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

JOB, FOLLOWER = "payout", "receipt"
PERIOD, CHANGE_INTERVAL = 2, 3.0
REPAIRED_WITHIN = 180.0


class RepairLoad(BackgroundLoad):
    """The command writes its own ledger in `folder`. Its failures go to `receiver_url`, not to the person on call."""

    name, holds = "repairs", "each time that failed or was paused was paid by exactly one run, with one follower"

    def __init__(self, client: Client, journal: Journal, folder: Path, receiver_url: str) -> None:
        super().__init__("pauses and repairs", (self._change, CHANGE_INTERVAL))
        self._client = client
        self._journal = journal
        self._receiver_url = receiver_url
        self._outage = folder / "bank-is-down"
        self._ledger = folder / "ledger"

    def start(self) -> None:
        # It begins with an outage, so that even a short run has something to repair.
        self._outage.touch()
        self._ledger.touch()
        pay = (
            f'[ ! -e {self._outage} ] && echo "$TASK_SCHEDULED_AT $TASK_ID" >> {self._ledger}  # dts: ignore[variable]'
        )
        receipt = {"content": self._journal.task(0), **REPEATABLE}
        payout = receipt | {"content": f"{self._journal.task(0.05)}; {pay}", "notify": self._receiver_url}
        schedule = {"every": f"{PERIOD}s", "overlap": "allow", "catchUp": "all"}
        answered(lambda: self._client.put_job(JOB, task=payout))
        answered(lambda: self._client.put_job(FOLLOWER, task=receipt, after={"job": JOB}))
        answered(lambda: self._client.put_job(JOB, task=payout, schedule=schedule))
        super().start()

    def stop(self) -> None:
        self.join()
        self._outage.unlink(missing_ok=True)
        answered(lambda: self._client.pause_schedule(JOB))
        try:
            until(self._is_repaired, REPAIRED_WITHIN, every=1.0)
        except WaitTimeout:
            self.wrong.append(f"work is still owed: {self._ask('POST', 'repairs/plan', jobs=[JOB])}")

    def task_ids(self) -> list[str]:
        return [run.run_id for run in (*self._runs(JOB), *self._runs(FOLLOWER))]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        yield from wrong_payments(self._ledger.read_text().splitlines())
        payouts = sum(run.status is Status.SUCCESS for run in self._runs(JOB))
        receipts = len(self._runs(FOLLOWER))
        if receipts != payouts:
            yield f"{payouts} payouts have started {receipts} followers"

    def _change(self, number: int) -> None:
        pause = partial(self._ask, "POST", "pauses", jobs=[JOB], reason="the bank is down")
        (self._outage.touch, pause, self._outage.unlink, self._resume_and_repair)[number % 4]()

    def _resume_and_repair(self) -> bool:
        """Returns whether any work was owed."""
        # A request without an answer may have made a second pause.
        for pause in self._ask("GET", "pauses")["pauses"]:
            if pause["jobs"]:
                self._ask("POST", "pauses/resume", pauseId=pause["pauseId"])
        plan = self._ask("POST", "repairs/plan", jobs=[JOB])
        keys = [work["key"] for work in plan["runs"]]
        # Two people repair at once, and their selections overlap.
        for chosen in filter(None, (keys, keys[1:])):
            self._ask("POST", "repairs", work=chosen)
        return bool(keys or plan["leftOut"])

    def _is_repaired(self) -> bool:
        is_idle = all(run.status.final for run in self._runs(JOB))
        was_owed = self._resume_and_repair()
        has_receipts = len(self._runs(FOLLOWER)) >= len(self._runs(JOB))
        return is_idle and has_receipts and not was_owed

    def _runs(self, job_id: str) -> list[Run]:
        return answered(lambda: list(self._client.job_runs(job_id)))

    def _ask(self, method: str, path: str, **body: Any) -> Any:
        return answered(lambda: self._client._http.ask(method, f"/api/v1/{path}", body or None))


def wrong_payments(ledger: Iterable[str]) -> Iterator[str]:
    """Yield each time from the first to the last that has no run in the ledger, or several.

    One run can be there twice, because a task is repeated if its agent is lost.
    """
    runs: dict[int, set[str]] = defaultdict(set)
    for line in ledger:
        time, run_id = line.split()
        runs[int(to_seconds(time))].add(run_id)
    if not runs:
        yield "nothing was paid"
        return
    for second in range(min(runs), max(runs) + 1, PERIOD):
        if len(runs[second]) != 1:
            yield f"{from_seconds(second)} was paid by {sorted(runs[second]) or 'no run'}"
