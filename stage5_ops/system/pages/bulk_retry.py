"""Holds back the runs of a bulk retry that a person must see first."""

from collections import Counter
from collections.abc import Callable, Sequence

from common.domain.status import Answer
from stage5_ops.automation.jobs.console.questions import retry_warnings
from stage5_ops.automation.open_work.console.questions import is_confirmed, needs_no_retry, work_of_runs
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.base.runs import RunRef
from stage5_ops.console.page_request import PageRequest

Action = Callable[[Sequence[RunRef]], Sequence[Answer]]


class BulkRetry:
    """Retries the batches of one request. `held` collects open and done work, and several runs of one job."""

    def __init__(self, visit: PageRequest, retry: Action) -> None:
        self._visit = visit
        self._retry = retry
        self._jobs_of_runs: dict[str, str] = {}
        self.held: dict[RunRef, WorkState] = {}
        self.warnings: list[str] = []

    def __call__(self, runs: Sequence[RunRef]) -> Sequence[Answer]:
        """Retry the runs that need no question, and return their answers."""
        states = work_of_runs(self._visit, runs)
        self._jobs_of_runs |= {state["run"]: state["jobId"] for state in states.values()}
        counts = Counter(self._jobs_of_runs.values())
        for run, state in states.items():
            would_overlap = counts[state["jobId"]] > 1 and not is_confirmed()
            if state["open"] or needs_no_retry(state) or would_overlap:
                self.held[run] = state
        unchecked = [] if is_confirmed() else [run for run in states if run not in self.held]
        for run, warnings in retry_warnings(self._visit, unchecked).items():
            self.held[run] = states[run]
            self.warnings += warnings
        return self._retry([run for run in runs if run not in self.held])
