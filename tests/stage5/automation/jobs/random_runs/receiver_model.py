"""Says what each receiver must know about scheduled jobs. It never reads the store."""

from collections import defaultdict
from dataclasses import dataclass, field
from math import inf

from tests.stage5.automation.jobs.random_runs.clock import DAY


@dataclass(eq=False)
class Run:
    id: str
    job: str
    number: int
    scheduled: bool
    receivers: set[str]
    """Those of its job when it was started or retried."""
    other_params: dict[str, str]
    """Those that are not the schedule's, dates aside."""
    exit_codes: list[int] = field(default_factory=list)


@dataclass
class Knowledge:
    """What one receiver knows about one job."""

    failing: bool = False
    exit_codes: set[int] = field(default_factory=set)
    """Those that it has been sent about scheduled runs since the last success."""
    knows_schedule_fails: bool = False
    silent_since: float = 0.0
    """The time of its last message, or of its becoming a receiver."""


class ReceiverModel:
    """Each method is an event. It raises AssertionError if dts must not let that happen."""

    def __init__(self) -> None:
        self.receivers: dict[str, set[str]] = defaultdict(set)
        self._ended: list[Run] = []
        self._known: dict[tuple[str, str], Knowledge] = defaultdict(Knowledge)
        self._reminded: dict[str, float] = {}

    @property
    def failing(self) -> set[str]:
        return {job for job in self.receivers if self._fails(job) or self._fails(job, any_params=True)}

    def _runs(self, job: str, *, any_params: bool = False) -> list[Run]:
        """Return the ended runs with the schedule's parameters, or all, oldest first."""
        runs = (run for run in self._ended if run.job == job and (any_params or not run.other_params))
        return sorted(runs, key=lambda run: run.number)

    def _fails(self, job: str, *, any_params: bool = False) -> bool:
        return any(run.exit_codes[-1] for run in self._runs(job, any_params=any_params)[-1:])

    def _schedule_fails(self, job: str) -> bool:
        return self._fails(job) and any(run.scheduled and any(run.exit_codes) for run in self._runs(job))

    def set_receivers(self, job: str, receivers: set[str], now: float) -> None:
        for receiver in receivers - self.receivers[job]:
            self._known[receiver, job].silent_since = now
            self._known[receiver, job].exit_codes.clear()
        self.receivers[job] = receivers

    def run_ends(self, run: Run, exit_code: int, events: dict[str, str], now: float) -> None:
        """`events` has `failed` or `recovered` for each receiver that got a message about this end."""
        has_new_reason = bool(exit_code and run.exit_codes and exit_code != run.exit_codes[-1])
        run.exit_codes.append(exit_code)
        self._ended.append(run)
        is_newest = run is self._runs(run.job, any_params=bool(run.other_params))[-1]
        self._forget_if_mended(run.job)
        for receiver, event in events.items():
            self._receive(receiver, event, run, now)
        for receiver in self.receivers[run.job] & run.receivers:
            known = self._known[receiver, run.job]
            if is_newest and exit_code and run.scheduled:
                assert known.knows_schedule_fails, "a schedule fails, and a receiver does not know"
            elif exit_code and not run.scheduled and len(run.exit_codes) == 1:
                assert receiver in events, "a run by hand fails, and sends nothing"
            elif is_newest and exit_code and not run.other_params:
                assert known.failing, "a job fails, and a receiver does not know"
            elif is_newest and not run.other_params and run.job not in self.failing:
                assert not known.failing, "a job works, and the last message of a receiver is a failure"
            if has_new_reason:
                assert receiver in events, "a retry fails for a new reason, and sends nothing"

    def _forget_if_mended(self, job: str) -> None:
        for (_, about), known in self._known.items():
            if about == job and not self._fails(job):
                known.exit_codes.clear()
                known.knows_schedule_fails = False

    def _receive(self, receiver: str, event: str, run: Run, now: float) -> None:
        known = self._known[receiver, run.job]
        exit_code = run.exit_codes[-1]
        assert (event == "failed") == bool(exit_code), "a message has the wrong result"
        if event == "recovered":
            same_work = (
                other for other in self._ended if (other.job, other.other_params) == (run.job, run.other_params)
            )
            mends_other_work = run.other_params and any(any(other.exit_codes) for other in same_work)
            assert mends_other_work or not self._fails(run.job), "a message says that a failing job works again"
            self._known[receiver, run.job] = Knowledge(silent_since=now)
        elif run.job in self.failing:
            if run.scheduled and len(run.exit_codes) == 1 and receiver in self.receivers[run.job]:
                assert exit_code not in known.exit_codes, "a schedule repeats a failure that the receiver knows"
            known.failing = True
            if run.scheduled and self._fails(run.job):
                known.exit_codes.add(exit_code)
                known.knows_schedule_fails = True
            known.silent_since = now

    def reminds(self, receiver: str, jobs: set[str], now: float) -> None:
        assert now - self._reminded.get(receiver, -inf) >= DAY - 1, "a receiver gets two reminders in a day"
        assert jobs == {job for job in self.failing if receiver in self.receivers[job]}, "a reminder has the wrong jobs"
        self._reminded[receiver] = now
        for job in jobs:
            self._known[receiver, job].failing = True
            self._known[receiver, job].knows_schedule_fails |= self._schedule_fails(job)
            self._known[receiver, job].silent_since = now

    def time_has_passed(self, now: float) -> None:
        for job in self.failing:
            for receiver in self.receivers[job]:
                assert now - self._known[receiver, job].silent_since < 2 * DAY, "a job keeps failing without a reminder"
