"""Holds back the runs of a bulk retry that a person must see first."""

from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from common.domain.status import Answer
from stage5_ops.automation.jobs.console.questions import retry_warnings
from stage5_ops.automation.open_work.console.questions import is_confirmed, needs_no_retry, work_of_runs
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.automation.reruns.retry_question import plan_of
from stage5_ops.base.runs import Run, RunRef
from stage5_ops.console.caching_service import reset_deadline
from stage5_ops.console.page_request import PageRequest

Action = Callable[[Sequence[RunRef]], Sequence[Answer]]
MOST_PLANS = 50
"""For how many held runs and single steps one request plans the retry. Each plan takes several round trips."""


@dataclass(frozen=True, slots=True)
class Repeat:
    """The title of a run, and its steps that have succeeded and would run again."""

    title: str
    steps: Sequence[str]


class BulkRetry:
    """Retries the batches of one request. `held` collects open and done work, and several runs of one job.

    `repeats` collects the runs whose retry would repeat steps, with those steps. They are not retried either.
    """

    def __init__(self, visit: PageRequest, retry: Action) -> None:
        self._visit = visit
        self._retry = retry
        self._jobs_of_runs: dict[str, str] = {}
        self.held: dict[RunRef, WorkState] = {}
        self.warnings: list[str] = []
        self.repeats: dict[RunRef, Repeat] = {}
        self._plans_left = MOST_PLANS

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
        if not is_confirmed():
            for run in runs:
                if steps := self._repeated_steps(run):
                    self.repeats[run] = Repeat(self._title_of(run), steps)
        return self._retry([run for run in runs if run not in self.held and run not in self.repeats])

    def _title_of(self, run: RunRef) -> str:
        found = self._visit.context.service.workflow(run.id) if run.kind == "workflow" else None
        return Run.of(found).title if found else run.id

    def _repeated_steps(self, run: RunRef) -> list[str]:
        # The id of each step has a dot.
        if run.kind == "task" and "." not in run.id:
            return []
        # Each workflow is retried by a call of its own, so its plan only adds to that cost, and needs no limit.
        if run.kind == "task" or run in self.held:
            if not self._plans_left:
                return []
            self._plans_left -= 1
        reset_deadline()
        plan = plan_of(self._visit, run, from_archive=True)
        return plan["repeats"] if plan else []
