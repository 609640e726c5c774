"""A warehouse whose commands remember which inputs they have read, and people who do everything to it.

clicks   an hour, four times a day
orders   a day, which arrives two days late
revenue  a day of both
monthly  a month of `revenue`
"""

from collections import defaultdict
from contextlib import suppress
from datetime import UTC, date, datetime, timedelta
from itertools import count
from random import Random
from typing import NamedTuple

from redis import Redis

from common.domain.errors import Rejected
from stage5_ops.automation.repairs.backfills.operations import StoreBackfills
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.ledger.examples.lab import Lab, at, daily, job
from tests.stage5.automation.ledger.ledger import Fault
from tests.stage5.automation.ledger.setups import HOUR
from tests.stage5.automation.ledger.story import REASONS

HOURS = (5, 11, 17, 23)
FIRST_DAY = date(2027, 2, 1)
BEGIN = "02-26T03"
FOLLOWERS = ("revenue", "monthly")


class Work(NamedTuple):
    job: str
    period: str

    @property
    def inputs(self) -> list[Work]:
        if self.job == "revenue":
            return [Work("orders", self.period), *(Work("clicks", f"{self.period}T{hour:02}:00Z") for hour in HOURS)]
        days = (str(FIRST_DAY + timedelta(number)) for number in range(60))
        return [Work("revenue", day) for day in days if self.job == "monthly" and day.startswith(self.period)]

    @property
    def params(self) -> dict[str, str]:
        return {{"clicks": "hour", "monthly": "month"}.get(self.job, "day"): self.period}


Versions = dict[Work, int]


class Running(NamedTuple):
    work: Work
    attempt: int
    read: Versions


class Pipeline:
    """Its methods raise Fault."""

    def __init__(self, redis: Redis, seed: int) -> None:
        self.random = Random(seed)
        self.lab = Lab(redis)
        self.system = self.lab.system
        self.log: list[str] = []
        self.has_once = self.random.random() < 0.5
        """Whether `monthly` has it."""
        self.versions: Versions = defaultdict(int)
        """How often each piece has succeeded."""
        self.built_from: dict[Work, Versions] = {}
        """What the last success of each piece has read. A failed repeat removes the entry."""
        self.closed: set[Work] = set()
        self.chosen: set[Work] = set()
        """The work that a person has asked for, whatever its inputs."""
        self.running: dict[str, Running] = {}
        self._numbers = count(1)
        self.lab.jump(BEGIN)
        clicks = {"cron": "0 */6 * * *", "timezone": "UTC"}
        self.lab.put(
            job("clicks", params={"hour": {"type": "hour", "default": "last-hour"}}, schedule=clicks),
            job("orders", params={"day": {"type": "date", "default": "today-2"}}, schedule=daily(2)),
            job("revenue", params={"day": {"type": "date"}}, after=["clicks", "orders"]),
            job(
                "monthly",
                params={"month": {"type": "month"}},
                after="revenue",
                once=["month"] if self.has_once else None,
            ),
        )

    def play(self) -> None:
        for job_id in ("clicks", "orders"):
            self.system.backfill(job_id, at("02-01T06" if job_id == "clicks" else "02-03T00"), at(BEGIN))
        self.drain()
        actions = [self.pass_time] * 4 + [self.redo] * 2 + [self.recompute, self.repair, self.close, self.pause]
        for _ in range(50):
            self.random.choice(actions)()
            self.work()
            self.check_day(self.some_day())

    def finish(self) -> None:
        """After repairs, the month must have been made from the newest data."""
        self.move_clock(max(self.lab.now + 60, at("03-04T03")))
        for _ in range(6):
            self.drain()
            self.repair((*REASONS, "outdated"))
        self.drain()
        require(not self.system.open_work(), f"it stays open: {self.system.open_work()[:1]}")
        month = Work("monthly", "2027-02")
        for work in (*month.inputs, month):
            require(work in self.closed or self.is_fresh(work), f"lost: {work} was not made from its newest inputs")
        self.system.check_store()

    # People.

    def pass_time(self) -> None:
        for _ in range(self.random.choice((1, 2, 4))):
            self.move_clock(self.lab.now - self.lab.now % (2 * HOUR) + 2 * HOUR + 1)
            self.work()

    def redo(self) -> None:
        work = self.random.choice(Work("revenue", self.some_day()).inputs)
        followers = self.random.random() < 0.8
        if self.versions[work]:
            self.note(f"redo {work}, {followers=}")
            self.system.run(work.job, work.params, f"hand{next(self._numbers)}", again=True, followers=followers)

    def recompute(self) -> None:
        last = date.fromisoformat(self.some_day())
        self.note(f"recompute the orders until {last}")
        backfills = StoreBackfills.on(self.system.cluster.service)
        days = f"{last - timedelta(3)}..{last}"
        plan = backfills.plan_job_backfill("orders", days, again=True)
        if plan and plan["runs"]:
            backfills.backfill_job("orders", days, plan["planId"], ANN, again=True, at_once=self.random.choice((1, 3)))

    def repair(self, also: tuple[str, ...] = ()) -> None:
        """A follower that lacks an input is repaired only once its leaders have nothing open."""
        open_work = self.system.open_work()
        for job_id in ("clicks", "orders", *FOLLOWERS):
            own = [work for work in open_work if work["jobId"] == job_id]
            if own:
                self.note(f"repair {job_id} {also}")
                planned = self.system.repair([job_id], also)
                self.chosen |= {
                    Work(job_id, work["days"][0]) for work in own if f"{job_id} {work['workId']}" in planned
                }
            if own and also:
                return

    def close(self) -> None:
        listed = [work for work in self.system.open_work() if work["jobId"] == "clicks"]
        if listed and self.system.close("clicks", listed[0]["workId"]):
            self.note(f"close {listed[0]['days']}")
            self.closed.add(Work("clicks", listed[0]["days"][0]))

    def pause(self) -> None:
        job_id = self.random.choice(("orders", *FOLLOWERS))
        self.note(f"pause {job_id}")
        self.system.pause_job(job_id)
        self.pass_time()
        with suppress(Rejected):
            self.system.resume_job(job_id)

    def some_day(self) -> str:
        return str(date(2027, 2, 27) - timedelta(self.random.choice((0, 1, 2, 3, 10))))

    # Time and machines.

    def note(self, event: str) -> None:
        self.log.append(f"{datetime.fromtimestamp(self.lab.now, UTC):%m-%d %H:%M}  {event}")

    def move_clock(self, time: int) -> None:
        self.lab.now = time
        self.system.move_clock(time)

    def work(self) -> None:
        """Most commands end at once. The others hang until a later call."""
        for _ in range(3):
            self.move_clock(self.lab.now + 3)
            self.begin_ready()
            for task_id in [task_id for task_id in self.running if self.random.random() < 0.7]:
                self.end(task_id, has_succeeded=self.random.random() < 0.85)

    def drain(self) -> None:
        quiet = 0
        for _ in range(1000):
            self.move_clock(self.lab.now + 3)
            self.begin_ready()
            quiet = quiet + 1 if not self.running and self.system.is_idle() else 0
            if quiet == 2:
                return
            for task_id in list(self.running):
                self.end(task_id, has_succeeded=True)
        raise AssertionError("the runs or plans never end")

    def begin_ready(self) -> None:
        for task_id in self.system.let_services_work():
            command = self.system.command(task_id)
            work = Work(command["name"], command["day"])
            if attempt := self.system.begin(task_id):
                self.note(f"{task_id} begins {work}")
                self.check_start(work)
                self.running[task_id] = Running(work, attempt, self.read(work))

    def end(self, task_id: str, *, has_succeeded: bool) -> None:
        work, attempt, read = self.running.pop(task_id)
        self.note(f"{task_id} {'succeeds' if has_succeeded else 'fails'}")
        self.closed.discard(work)
        if has_succeeded:
            self.system.succeed(task_id, attempt)
            self.versions[work] += 1
            self.built_from[work] = read
        else:
            self.system.fail(task_id, attempt)
            self.built_from.pop(work, None)

    # The judge.

    def read(self, work: Work) -> Versions:
        return {source: self.versions[source] for source in work.inputs}

    def is_fresh(self, work: Work) -> bool:
        return self.built_from.get(work) == self.read(work)

    def check_start(self, work: Work) -> None:
        is_chosen = work in self.chosen
        self.chosen.discard(work)
        if work.job not in FOLLOWERS:
            return
        require(all(other.work != work for other in self.running.values()), f"twice at once: {work}")
        require(not self.is_fresh(work), f"twice: {work} starts without a newer input")
        if not is_chosen:
            missing = [source for source in work.inputs if not (self.versions[source] or source in self.closed)]
            require(not missing, f"early: {work} starts without {missing}")
            has_paid = self.has_once and work.job == "monthly" and self.versions[work]
            require(not has_paid, f"twice: {work} has `once`")

    def check_day(self, day: str) -> None:
        for work in (Work("revenue", day), Work("monthly", day[:7])):
            states = [shown["state"] for shown in self.system.day_work(work.job, day)]
            require("done" not in states or self.is_fresh(work), f"green over a newer input: {work}")


def require(condition: object, fault: str) -> None:
    if not condition:
        raise Fault(fault)
