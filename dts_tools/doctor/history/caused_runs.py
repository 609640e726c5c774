"""Checks that a step starts one child run, and the end of a run one run of each follower: I35 and I36."""

from collections.abc import Iterator
from functools import lru_cache

from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I35, I36, Violation
from dts_tools.doctor.history.records import TaskRecords
from dts_tools.doctor.history.trust import Lookup


class CausedRuns:
    """Remembers the first run for each cause. It sees the cause of a workflow only while that is in Redis."""

    def __init__(self, lookup: Lookup) -> None:
        self._lookup = lru_cache(maxsize=1000)(lookup)
        self._runs: dict[str, dict[str, float]] = {}
        """Cause -> the id of each run -> when it was created."""

    def note(self, life: TaskRecords) -> Iterator[Violation]:
        """Record the run of a task, and yield a violation if another run has the same cause."""
        if not (task := life.stored) or not task.job:
            return
        follows, parent, turn = task.follows, "", ""
        if task.workflow:
            follows, parent, turn = self._lookup(f"workflow:{task.workflow}", "follows", "parent", "parentRound")
        run_id = task.workflow or life.task_id
        if follows and (other := self._other(follows, run_id, life.created)):
            yield Violation(I36, run_id, f"{other} was started for the same end", (f"hash: follows {follows}",))
        # The id of a step can be used again after its workflow was deleted.
        born = to_seconds_or_zero(self._lookup(f"task:{parent}", "createdAt")[0]) if parent else 0
        if 0 < born <= task.created and (other := self._other(f"{parent} {turn}", run_id, life.created)):
            yield Violation(I35, parent, f"it has started the child runs {other} and {run_id} without a retry")

    def forget(self, before: float) -> None:
        """Forget the runs that were created before this time."""
        self._runs = {cause: runs for cause, runs in self._runs.items() if max(runs.values()) >= before}

    def _other(self, cause: str, run_id: str, created: float) -> str:
        runs = self._runs.setdefault(cause, {})
        other = "" if run_id in runs else next(iter(runs), "")
        runs[run_id] = created
        return other
