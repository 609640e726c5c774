"""Runs that need an approval, while an approval, a rejection, a retry and the expiry race for each."""

from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field

from dts_client import Client, Refused, Status, Unavailable
from dts_client.errors import NotAllowed
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import AGAIN, answered
from tests.chaos.repeatable import REPEATABLE
from tests.support.journal import Journal

PATIENT, URGENT, EXPIRY = "release", "hotfix", 2
"""The requests of the first job outlast all faults. Those of the second expire after so many seconds."""
STEP_INTERVAL = 0.5


@dataclass(slots=True)
class Decisions:
    """What the clients were told about one run."""

    confirmed: list[str] = field(default_factory=list)
    """Each is "approve" or "reject"."""
    unknown: bool = False
    """Whether an approval may have taken effect, although it was not confirmed."""


class ApprovalLoad(BackgroundLoad):
    """`admin` starts the runs. `ann` and `bob` are operators."""

    name, holds = "approvals", "exactly the runs with a confirmed approval have started, and no two decisions won"

    def __init__(self, admin: Client, ann: Client, bob: Client, journal: Journal) -> None:
        super().__init__("approvals", (self._next, STEP_INTERVAL))
        self._admin, self._ann, self._bob, self._journal = admin, ann, bob, journal
        self._stories = (self._approved, self._raced, self._ignored, self._close_to_expiry, self._retried)
        self._pool = ThreadPoolExecutor(8)
        self._runs: dict[str, Decisions] = {}

    def start(self) -> None:
        task = {"content": self._journal.task(0.05), **REPEATABLE}
        answered(lambda: self._admin.put_job(PATIENT, task=task, approval={"within": "1h"}))
        answered(lambda: self._admin.put_job(URGENT, task=task, approval={"within": f"{EXPIRY}s"}))
        # Each story at least once, however short the run is.
        for number in range(-len(self._stories), 0):
            self._next(number)
        super().start()

    def stop(self) -> None:
        self.join()
        self._pool.shutdown()

    def task_ids(self) -> list[str]:
        return list(self._runs)

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        statuses = {task_id: self._admin.task(task_id).status for task_id in self._runs}
        yield from wrong_decisions(self._runs, statuses, set(self._journal.starts()))

    def _next(self, number: int) -> None:
        self._pool.submit(self._play, number)

    def _play(self, number: int) -> None:
        try:
            self._stories[number % len(self._stories)](number)
        except Exception as error:  # noqa: BLE001
            self.wrong.append(f"a request about approvals has failed: {error!r}")

    def _approved(self, number: int) -> None:
        task_id = self._run(PATIENT, number)
        self._is_refused(self._admin, task_id, "started")
        self._decide("approve", self._ann.approve, task_id)

    def _raced(self, number: int) -> None:
        task_id = self._run(PATIENT, number)
        with ThreadPoolExecutor(1) as other:
            rejecting = other.submit(self._decide, "reject", self._bob.reject, task_id)
            self._decide("approve", self._ann.approve, task_id)
        rejecting.result()

    def _ignored(self, number: int) -> None:
        self._run(URGENT, number)

    def _close_to_expiry(self, number: int) -> None:
        task_id = self._run(URGENT, number)
        self._stop.wait(EXPIRY - number % 7 / 100)
        self._decide("approve", self._ann.approve, task_id)

    def _retried(self, number: int) -> None:
        """Reject a run, and let Ann retry it. Only Bob may approve it then."""
        task_id = self._run(PATIENT, number)
        self._decide("reject", self._bob.reject, task_id)
        if self._runs[task_id].unknown:
            # A copy of the rejection may still be on its way.
            return
        self._runs[task_id].confirmed.clear()
        answered(lambda: self._ann.retry([task_id]))
        self._is_refused(self._ann, task_id, "retried")
        self._decide("approve", self._bob.approve, task_id)

    def _run(self, job_id: str, number: int) -> str:
        task_id = answered(lambda: self._admin.run_job(job_id, request_id=str(number))).run_id
        self._runs[task_id] = Decisions()
        return task_id

    def _is_refused(self, client: Client, task_id: str, did: str) -> None:
        try:
            answered(lambda: client.approve(task_id))
        except NotAllowed:
            return
        self.wrong.append(f"{task_id} was approved by who {did} it")

    def _decide(self, decision: str, send: Callable[[str], object], task_id: str) -> None:
        while True:
            try:
                send(task_id)
            except Unavailable as error:
                self._runs[task_id].unknown |= error.may_have_happened
                self._stop.wait(AGAIN)
            except Refused:
                return
            else:
                self._runs[task_id].confirmed.append(decision)
                return


def wrong_decisions(runs: Mapping[str, Decisions], statuses: Mapping[str, Status], started: set[str]) -> Iterator[str]:
    """Compare what the clients were told with how each run has ended, and with the tasks' own journal."""
    for task_id, told in runs.items():
        status = statuses[task_id]
        if len(told.confirmed) > 1:
            yield f"both an approval and a rejection of {task_id} were confirmed"
        elif told.confirmed == ["approve"]:
            if status is not Status.SUCCESS:
                yield f"the run {task_id} was approved, and is {status}"
        elif task_id in started and (told.confirmed or not told.unknown):
            yield f"the run {task_id} has started without an approval"
        elif told.confirmed and status is not Status.CANCELLED:
            yield f"the run {task_id} was rejected, and is {status}"
        elif not status.final:
            yield f"the run {task_id} is still {status}"
