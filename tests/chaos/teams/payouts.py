"""Two daily payouts, one with `once` and one without, whose days people try to pay again in every way.

A chaos run is shorter than a day, so backfills ask for past days.
"""

import itertools
import random
from collections import Counter, defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Set
from contextlib import contextmanager, suppress
from datetime import UTC, date, datetime, timedelta
from functools import partial
from pathlib import Path
from typing import Any, NamedTuple
from uuid import uuid4

from dts_client import Client, Status
from dts_client.http import Refused
from dts_client.jobs import Run
from dts_client.once import ALREADY_DONE
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.support.journal import Journal

WITH_ONCE, WITHOUT_ONCE = JOBS = ("payout-once", "payout-daily")
NEW_DAY_INTERVAL, TRY_INTERVAL, CHOICE_INTERVAL = 2.0, 1.5, 5.0
RECENT_DAYS = 6
PAID_WITHIN = 120.0


class Day(NamedTuple):
    job: str
    day: str

    @property
    def may_be_chosen(self) -> bool:
        """Nobody insists on the other days, so any second payment of those is wrong."""
        return date.fromisoformat(self.day).toordinal() % 3 == 0


class Line(NamedTuple):
    """A line of the ledger. `outcome` is paid or rejected."""

    outcome: str
    job: str
    day: str
    task_id: str
    attempt: str


class PayoutLoad(BackgroundLoad):
    """The commands write their ledger in `folder`. Their failures go to `receiver_url`. Only `chooser` insists."""

    name, holds = "payouts", "no day was paid twice unless a person chose that, and each owed day is paid or listed"

    def __init__(self, admin: Client, chooser: Client, journal: Journal, folder: Path, receiver_url: str) -> None:
        work = (self._add_day, NEW_DAY_INTERVAL), (self._try_recent_day, TRY_INTERVAL), (self._choose, CHOICE_INTERVAL)
        super().__init__("payouts", *work)
        self._client = admin
        self._chooser = chooser
        self._journal = journal
        self._receiver_url = receiver_url
        self._folder = folder / "payouts"
        self._ledger = self._folder / "ledger"
        self._began = datetime.now(UTC)
        self._days_ago = itertools.count(2)
        self._random = random.Random(0)
        self._owed: list[Day] = []
        self._hit: list[Day] = []
        self._choices: Counter[Day] = Counter()

    def start(self) -> None:
        self._folder.mkdir()
        self._ledger.touch()
        for job in JOBS:
            self._define(job, {})
            self._owe(self._new_day(job))
        super().start()

    def stop(self) -> None:
        self.join()
        self._wait_for_runs()
        for day in self._hit:
            self._try_again(day)
        self._repair()
        self._wait_for_runs()

    def task_ids(self) -> list[str]:
        return [run.run_id for job in JOBS for run in self._runs(job)]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        payments = [line for line in self._lines() if line.outcome == "paid"]
        unpaid = set(self._owed) - {Day(line.job, line.day) for line in payments}
        with suppress(WaitTimeout):
            until(lambda: unpaid <= self._listed(), PAID_WITHIN, every=0.5)
        interrupted = [line for line in payments if line.job == WITHOUT_ONCE and not self._has_succeeded(line)]
        yield from paid_twice(payments, self._choices, interrupted)
        yield from forgotten(payments, set(self._owed), self._listed())

    @contextmanager
    def paying(self, job: str, labels: Mapping[str, str]) -> Iterator[str]:
        """Let a command pay a new day, and yield its agent. The command ends only after the block."""
        day = self._new_day(job)
        hold = self._folder / f"hold-{job}-{day.day}"
        hold.touch()
        self._hit.append(day)
        try:
            self._define(job, labels)
            self._owe(day)
            line = until(partial(self._payment_in_progress, day), PAID_WITHIN, every=0.2, what=f"the payment of {day}")
            self._define(job, {})
            yield answered(partial(self._agent_of, line))
        finally:
            hold.unlink()

    def _define(self, job: str, labels: Mapping[str, str]) -> None:
        """The bank rejects a day once if it has a file `reject`. After a payment, the command waits for its `hold`."""
        name = f"{job}-$PARAM_DAY"
        pay = (
            f"outcome=paid; rm {self._folder}/reject-{name} 2> /dev/null && outcome=rejected; "
            f'echo "$outcome {job} $PARAM_DAY $TASK_ID $TASK_ATTEMPT" >> {self._ledger}; '
            f"while [ -e {self._folder}/hold-{name} ]; do sleep 0.1; done"
        )
        task = {"content": f'{self._journal.task(0.1, pay)}; [ "$outcome" = paid ]', "labels": dict(labels)}
        task["notify"] = self._receiver_url
        # Its regular time is half a day away. With `queue`, the scheduler starts the runs of a backfill.
        schedule = {"cron": f"0 {(self._began.hour + 12) % 24} * * *", "timezone": "UTC", "notify": self._receiver_url}
        schedule["overlap"] = "queue" if job == WITH_ONCE else "allow"
        fields: dict[str, Any] = {"params": {"day": {"type": "date", "default": "today"}}, "schedule": schedule}
        if job == WITH_ONCE:
            fields["once"] = ["day"]
        answered(lambda: self._client.put_job(job, task=task, **fields))

    def _new_day(self, job: str) -> Day:
        return Day(job, str(self._began.date() - timedelta(next(self._days_ago))))

    def _add_day(self, number: int) -> None:
        day = self._new_day(JOBS[number % 2])
        if number % 5 < 2:
            (self._folder / f"reject-{day.job}-{day.day}").touch()
        self._owe(day)

    def _owe(self, day: Day) -> None:
        self._backfill(day)
        self._owed.append(day)

    def _try_recent_day(self, _: int) -> None:
        self._try_again(self._random.choice(self._owed[-RECENT_DAYS:] + self._hit[-2:]))
        self._repair()

    def _try_again(self, day: Day) -> None:
        _unless_done(partial(self._client.run_job, day.job, {"day": day.day}, request_id=uuid4().hex))
        for task_id in {line.task_id for line in self._lines(day)}:
            _unless_done(partial(self._client.retry, [task_id]))
        self._backfill(day)

    def _backfill(self, day: Day) -> None:
        _unless_done(partial(self._client.backfill_schedule, day.job, f"{day.day}T00:00Z", f"{day.day}T23:59Z"))

    def _choose(self, _: int) -> None:
        """Do what `dts run --again` does for a paid day, and what `dts retry --open --also unknown` does."""
        recent = [day for day in self._owed[-RECENT_DAYS:] if day not in self._hit]
        if days := [day for day in recent if day.may_be_chosen and self._lines(day)]:
            day = days[0]
            self._choices[day] += 1
            _unless_done(partial(self._chooser.run_job, day.job, {"day": day.day}, request_id=uuid4().hex, again=True))
        plan = self._ask("repairs/plan", jobs=JOBS)
        unknown = {_day_of(work) for work in plan["notDone"] + plan["leftOut"] if work["reason"]["code"] == "unknown"}
        chosen = {day for day in unknown if day.may_be_chosen}
        self._choices.update(chosen)
        runs = self._ask("repairs/plan", jobs=JOBS, choose=["unknown"])["runs"] if chosen else []
        self._start_repair([work for work in runs if _day_of(work) in chosen])

    def _repair(self) -> None:
        self._start_repair(self._ask("repairs/plan", jobs=JOBS)["runs"])

    def _start_repair(self, runs: list[dict[str, Any]]) -> None:
        if runs:
            self._ask("repairs", work=[work["key"] for work in runs])

    def _wait_for_runs(self) -> None:
        def is_idle() -> bool:
            repairs = answered(lambda: self._client._http.ask("GET", "/api/v1/repairs"))["repairs"]
            is_queued = answered(lambda: self._client.schedule(WITH_ONCE))["waiting"]
            has_ended = all(run.status.final for job in JOBS for run in self._runs(job))
            return has_ended and not is_queued and all(repair["state"] != "running" for repair in repairs)

        try:
            until(is_idle, PAID_WITHIN, every=0.5)
        except WaitTimeout:
            self.wrong.append("the runs of the payouts have not ended")

    def _payment_in_progress(self, day: Day) -> Line | None:
        """Start the day manually too, because its time may be far back in the queue."""
        if lines := self._lines(day):
            return lines[0]
        _unless_done(partial(self._client.run_job, day.job, {"day": day.day}, request_id=uuid4().hex))
        return None

    def _agent_of(self, line: Line) -> str:
        task = self._client.get(line.task_id)
        assert task
        return task.agent

    def _has_succeeded(self, line: Line) -> bool:
        task = answered(lambda: self._client.get(line.task_id))
        return bool(task and task.status is Status.SUCCESS and task.attempt == int(line.attempt))

    def _lines(self, day: Day | None = None) -> list[Line]:
        lines = [Line(*text.split()) for text in self._ledger.read_text().splitlines()]
        return [line for line in lines if day in (None, Day(line.job, line.day))]

    def _listed(self) -> set[Day]:
        listed: set[Day] = set()
        for job in JOBS:
            query = [("job", job), ("allReasons", "true"), ("perJob", "1000")]
            rows = answered(partial(self._client._http.ask, "GET", "/api/v1/open-work", query=query))["jobs"]
            listed.update(_day_of(work) for row in rows for work in row["work"])
        return listed

    def _runs(self, job: str) -> list[Run]:
        return answered(lambda: list(self._client.job_runs(job)))

    def _ask(self, path: str, **body: Any) -> Any:
        return answered(lambda: self._client._http.ask("POST", f"/api/v1/{path}", body))


def paid_twice(payments: Iterable[Line], choices: Mapping[Day, int], interrupted: Collection[Line]) -> Iterator[str]:
    """Yield each day with more than one payment, and one more for each of its `choices`.

    `interrupted` has payments of the job without `once` whose runs have then failed. Such a day may be paid again.
    """
    by_day: dict[Day, list[Line]] = defaultdict(list)
    for line in payments:
        by_day[Day(line.job, line.day)].append(line)
    for day, lines in sorted(by_day.items()):
        allowed = 1 + choices.get(day, 0) + sum(line in interrupted for line in lines[:-1])
        if len(lines) > allowed:
            yield f"{day.job} has paid {day.day} in {[f'{line.task_id}/{line.attempt}' for line in lines]}"


def forgotten(payments: Collection[Line], owed: Set[Day], listed: Set[Day]) -> Iterator[str]:
    """Yield each owed day that is neither paid nor listed."""
    for job in sorted({day.job for day in owed} - {line.job for line in payments}):
        yield f"{job} has paid nothing"
    for day in sorted(owed - {Day(line.job, line.day) for line in payments} - listed):
        yield f"{day.job} owes {day.day}, which is neither paid nor listed"


def _day_of(work: Mapping[str, Any]) -> Day:
    return Day(work["jobId"], work["params"]["day"])


def _unless_done(start: Callable[[], object]) -> None:
    try:
        answered(start)
    except Refused as refusal:
        if refusal.code != ALREADY_DONE:
            raise
