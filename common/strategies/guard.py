"""GuardedStrategy: a custom strategy that raises, hangs or returns the wrong thing delays only one task."""

import threading
import time
from concurrent.futures import wait
from functools import partial

from common.contracts import Candidate, Candidates, Strategy
from common.domain.errors import DtsError
from common.domain.task import Task
from common.process.extensions import describe_error
from common.process.threads import CallThread, raise_in

CHOICE_TIMEOUT = 2.0
"""The seconds that a strategy has for one choice. No other task is assigned meanwhile."""
PAUSE_AFTER_HANG = 60.0
"""For how many seconds a task is not tried again after its choice hung."""
MAX_HUNG_CALLS = 3
"""While so many choices hang or pause, the strategy is not called for any task."""


class StrategyFailed(DtsError):
    """A strategy chose no agent. The message says what it did instead."""


class GuardedStrategy:
    """Calls a strategy in another thread, and checks its choice. Raises StrategyFailed."""

    def __init__(self, strategy: Strategy) -> None:
        self._strategy = strategy
        self._caller = CallThread()
        self._hung: dict[str, tuple[threading.Thread, float]] = {}
        """For each task whose choice hung: the thread, and the monotonic end of the pause."""
        self.because = ""

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate:
        now = time.monotonic()
        self._hung = {
            task_id: (thread, pause_end)
            for task_id, (thread, pause_end) in self._hung.items()
            if now < pause_end or thread.is_alive()
        }
        if task.task_id not in self._hung:
            if len(self._hung) >= MAX_HUNG_CALLS:
                raise StrategyFailed(f"it hung for {MAX_HUNG_CALLS} other tasks, and is not called for now")
            choice = self._caller.submit(partial(self._choose, task, candidates))
            if wait([choice], CHOICE_TIMEOUT).done:
                return choice.result()
            raise_in(self._caller.thread, SystemExit)
            self._hung[task.task_id] = self._caller.thread, now + PAUSE_AFTER_HANG
            self._caller = CallThread()
        raise StrategyFailed(f"it did not return within {CHOICE_TIMEOUT:g} s")

    def _choose(self, task: Task, candidates: Candidates) -> Candidate:
        try:
            chosen: object = self._strategy(task, candidates)
        except BaseException as error:
            raise StrategyFailed(f"it raised {describe_error(error)}") from error
        if not isinstance(chosen, Candidate):
            raise StrategyFailed(f"it returned {chosen!r:.100} instead of a candidate, like candidates[0]")
        if candidates.get(chosen.agent) is not chosen:
            raise StrategyFailed(f"it chose {chosen.agent}, which is not among the candidates with room")
        self.because = getattr(self._strategy, "because", "")
        try:
            self.because.format_map(placeholder_values(chosen))
        except Exception as error:
            known = ", ".join(placeholder_values(chosen))
            raise StrategyFailed(f"its `because` must be a text with only these placeholders: {known}") from error
        return chosen


def placeholder_values(chosen: Candidate) -> dict[str, object]:
    """Return the values for the placeholders in the text with which a strategy explains its choice, `because`."""
    return {name: getattr(chosen, name) for name in ("agent", "held", "slots", "weight", "load")}
