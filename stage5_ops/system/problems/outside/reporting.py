"""ReportingWatch: notices that the task-managers report no problems, which they can't report themselves."""

from common.clock import Clock
from common.store.tasks import TaskStore
from stage5_ops.base.problems import ProblemKind
from stage5_ops.system.problems.outside.store import first_due_message
from stage5_ops.system.problems.store import ABANDONED, ProblemStore

NO_SCAN = "No task-manager checks for problems."
NOT_SENT = "No task-manager sends the notifications that are due."


class ReportingWatch:
    """Times how long the last scan, and the first message that is due, stay the same."""

    def __init__(self, store: TaskStore, clock: Clock) -> None:
        self._store, self._problems, self._clock = store, ProblemStore(store), clock
        self._first_seen: dict[tuple[str, object], float] = {}

    def obstacle(self) -> str:
        """Return what has stood still for a minute, in sentences; '' if nothing has. Raises Unavailable."""
        scan, now = self._problems.read(), self._clock.monotonic()
        # A system on hold keeps its messages back.
        marks = {NO_SCAN: scan.at, NOT_SENT: not self._store.hold() and first_due_message(self._store)}
        self._first_seen = {(why, mark): self._first_seen.get((why, mark), now) for why, mark in marks.items() if mark}
        stalled = [why for (why, _), since in self._first_seen.items() if now - since >= ABANDONED]
        causes = [found.summary for found in scan.listed().problems if found.kind is ProblemKind.SERVICE_FAILING]
        return " ".join([stalled[0], *causes]) if stalled else ""

    def restart(self) -> None:
        """Count from now on, because nothing could move while the store was down."""
        self._first_seen = {}
