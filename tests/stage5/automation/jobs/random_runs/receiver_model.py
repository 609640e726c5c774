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
    exit_codes: list[int] = field(default_factory=list)


@dataclass
class Knowledge:
    """What one receiver knows about one job."""

    failing: bool = False
    exit_codes: set[int] = field(default_factory=set)
    """Those that it has been sent since the last success."""
    silent_since: float = 0.0
    """The time of its last message, or of its becoming a receiver."""


class ReceiverModel:
    """Each method is an event. It raises AssertionError if dts must not let that happen."""

    def __init__(self) -> None:
        self.receivers: dict[str, set[str]] = defaultdict(set)
        self._newest: dict[str, Run] = {}
        self._known: dict[tuple[str, str], Knowledge] = defaultdict(Knowledge)
        self._reminded: dict[str, float] = {}

    @property
    def failing(self) -> set[str]:
        return {job for job, run in self._newest.items() if run.exit_codes[-1]}

    def set_receivers(self, job: str, receivers: set[str], now: float) -> None:
        for receiver in receivers - self.receivers[job]:
            self._known[receiver, job].silent_since = now
            self._known[receiver, job].exit_codes.clear()
        self.receivers[job] = receivers

    def run_ends(self, run: Run, exit_code: int, events: dict[str, str], now: float) -> None:
        """`events` has `failed` or `recovered` for each receiver that got a message about this end."""
        has_new_reason = bool(exit_code and run.exit_codes and exit_code != run.exit_codes[-1])
        run.exit_codes.append(exit_code)
        is_newest = run.number >= self._newest.get(run.job, run).number
        if is_newest:
            self._newest[run.job] = run
        for receiver, event in events.items():
            self._receive(receiver, event, run, now)
        for receiver in self.receivers[run.job] & run.receivers:
            known = self._known[receiver, run.job]
            if is_newest and exit_code:
                assert known.failing, "a job fails, and a receiver does not know"
            elif is_newest:
                assert not known.failing, "a job works, and the last message of a receiver is a failure"
            if has_new_reason:
                assert receiver in events, "a retry fails for a new reason, and sends nothing"

    def _receive(self, receiver: str, event: str, run: Run, now: float) -> None:
        known = self._known[receiver, run.job]
        exit_code = run.exit_codes[-1]
        assert (event == "failed") == bool(exit_code), "a message has the wrong result"
        if event == "recovered":
            assert run.job not in self.failing, "a message says that a failing job works again"
            self._known[receiver, run.job] = Knowledge(silent_since=now)
        elif run.job in self.failing:
            if run.scheduled and len(run.exit_codes) == 1 and receiver in self.receivers[run.job]:
                assert exit_code not in known.exit_codes, "a schedule repeats a failure that the receiver knows"
            known.failing = True
            known.exit_codes.add(exit_code)
            known.silent_since = now

    def reminds(self, receiver: str, jobs: set[str], now: float) -> None:
        assert now - self._reminded.get(receiver, -inf) >= DAY - 1, "a receiver gets two reminders in a day"
        assert jobs == {job for job in self.failing if receiver in self.receivers[job]}, "a reminder has the wrong jobs"
        self._reminded[receiver] = now
        for job in jobs:
            self._known[receiver, job].failing = True
            self._known[receiver, job].silent_since = now

    def time_has_passed(self, now: float) -> None:
        for job in self.failing:
            for receiver in self.receivers[job]:
                assert now - self._known[receiver, job].silent_since < 2 * DAY, "a job keeps failing without a reminder"
