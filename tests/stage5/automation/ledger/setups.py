"""The jobs of a story, their documents, and the calendar of their work. It imports nothing of dts.

pay      a payout for two regions. It is a task, or the steps `pay` and `confirm`, perhaps with the rollback `refund`
mail     follows `pay`
night    a workflow without a date. Its step is the job `wages`, which has one
live     works on `today`, every hour
clicks   works on its scheduled time, every hour
"""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field
from datetime import UTC, date, datetime, timedelta
from random import Random
from typing import Any, NamedTuple
from zoneinfo import ZoneInfo

HOUR = 3600
DAY = 24 * HOUR
ZONES = ("UTC", "Europe/Berlin", "America/New_York", "Australia/Sydney", "Pacific/Auckland")
HOURS = (0, 1, 2, 3, 12, 22, 23)
SHIFTS = {"today": 0, "yesterday": -1}
OWN = "own"
"""In place of a schedule's id: the one in the job's definition."""

Document = dict[str, Any]


class Work(NamedTuple):
    """A piece of work, as people see it. `job` is the first name of its job."""

    job: str
    period: str
    """A day, or for `clicks` a time like 2027-03-01T14:00."""
    region: str = ""

    def __str__(self) -> str:
        return " ".join(self).strip()

    @property
    def day(self) -> str:
        return self.period[:10]

    def params(self) -> Document:
        return {"day": self.period} | ({"region": self.region} if self.region else {})

    def following(self) -> Work:
        """Return the same work for the next day or hour."""
        step = timedelta(days=1) if self.period == self.day else timedelta(hours=1)
        later = datetime.fromisoformat(self.period) + step
        return self._replace(period=later.isoformat()[: len(self.period)])


def day_in(zone: str, time: float) -> date:
    return datetime.fromtimestamp(time, ZoneInfo(zone)).date()


@dataclass(frozen=True)
class Times:
    """A schedule. Without an `hour`, it is hourly."""

    hour: int | None
    zone: str
    region: str = ""
    overlap: str = "skip"
    catch_up: str = "last"

    def between(self, after: int, until: int) -> Iterator[int]:
        if self.hour is None:
            yield from range(after - after % HOUR + HOUR, until + 1, HOUR)
            return
        day = day_in(self.zone, after)
        while (
            time := datetime(day.year, day.month, day.day, self.hour, tzinfo=ZoneInfo(self.zone)).timestamp()
        ) <= until:
            if time > after:
                yield int(time)
            day += timedelta(days=1)

    def document(self) -> Document:
        cron = f"0 {'*' if self.hour is None else self.hour} * * *"
        params = {"params": {"region": self.region}} if self.region else {}
        return {"cron": cron, "timezone": self.zone, "overlap": self.overlap, "catchUp": self.catch_up} | params


@dataclass(frozen=True)
class Setup:
    """A job. For `night`, the fields `day`, `zone` and `once` are those of its step's job."""

    name: str
    job_id: str
    schedules: Mapping[str, Times] = field(default_factory=dict)
    day: str = "today"
    zone: str = ""
    once: bool = False
    is_workflow: bool = False
    has_refund: bool = False

    def schedule_id(self, key: str) -> str:
        return self.job_id if key == OWN else key

    def today(self, times: Times, time: int) -> date:
        return day_in(self.zone or times.zone, time)

    def work_at(self, times: Times, time: int) -> Work:
        if self.name == "clicks":
            return Work(self.name, f"{datetime.fromtimestamp(time, UTC):%FT%H:%M}")
        return Work(self.name, str(self.today(times, time) + timedelta(SHIFTS[self.day])), times.region)

    def asks_later(self, work: Work, now: int) -> bool:
        """Return whether a schedule has a time for this work in the next days."""
        schedules = self.schedules.values()
        return any(
            self.work_at(times, time) == work for times in schedules for time in times.between(now, now + 3 * DAY)
        )

    def document(self, leader_id: str = "") -> Document:
        job: Document = {"jobId": self.job_id}
        if OWN in self.schedules:
            job["schedule"] = self.schedules[OWN].document()
        if self.name == "clicks":
            return job | {"task": {"content": './clicks "$TASK_SCHEDULED_AT"'}}
        if self.name == "night":
            confirm = {"content": "./confirm", "params": {"day": {"task": "pay"}}}
            return job | {"workflow": self._workflow({"job": "wages"}, confirm)}
        job |= self._dated_fields()
        if self.name == "mail":
            job["after"] = {"job": leader_id, "params": {"day": {"from": "day"}, "region": {"from": "region"}}}
        if self.is_workflow:
            return job | {"workflow": self._workflow({"content": "./pay"}, {"content": "./confirm", "needs": ["pay"]})}
        return job | {"task": {"content": f"./{self.name}"}}

    def step_document(self) -> Document:
        """Return the job of the step of `night`. It returns its day."""
        return {"jobId": "wages", "task": {"content": "./pay", "returns": "json"}} | self._dated_fields()

    def _dated_fields(self) -> Document:
        params: Document = {"day": {"type": "date", "default": self.day}}
        if self.name in ("pay", "mail"):
            params["region"] = {"default": "eu"}
        once = {"once": list(params)} if self.once else {}
        return {"params": params} | once | ({"timezone": self.zone} if self.zone else {})

    def _workflow(self, pay: Document, confirm: Document) -> Document:
        refund = {"refund": REFUND} if self.has_refund else {}
        return {"tasks": {"pay": pay, "confirm": confirm} | refund}


REFUND = {"content": "./refund", "when": "failure", "undoes": ["pay"]}


def refunded_payout(job_id: str, work: Work) -> Document:
    """Return a workflow that pays as a step, and takes that back if its `audit` fails."""
    pay = {"job": job_id, "params": work.params()}
    return {"tasks": {"pay": pay, "audit": {"content": "./audit", "needs": ["pay"]}, "refund": REFUND}}


def random_times(random: Random, region: str = "", *, is_hourly: bool = False) -> Times:
    hour = None if is_hourly else random.choice(HOURS)
    overlap = random.choice(("skip", "queue", "allow"))
    return Times(hour, random.choice(ZONES), region, overlap, random.choice(("last", "all")))


def payout(random: Random) -> list[Setup]:
    first = random.choice((OWN, "pay-eu"))
    is_workflow = random.random() < 0.3
    pay = Setup(
        "pay",
        "pay",
        {first: random_times(random, "eu"), "pay-us": random_times(random, "us")},
        day=random.choice(list(SHIFTS)),
        # A job and its own schedule must have the same zone.
        zone="" if first == OWN else random.choice(("", *ZONES)),
        once=random.random() < 0.5,
        is_workflow=is_workflow,
        has_refund=is_workflow and random.random() < 0.5,
    )
    return [pay, Setup("mail", "mail", once=random.random() < 0.5)]


def night(random: Random) -> list[Setup]:
    setup = Setup(
        "night",
        "night",
        {random.choice((OWN, "nightly")): random_times(random)},
        day=random.choice(list(SHIFTS)),
        zone=random.choice(("", "", "", *ZONES)),
        once=random.random() < 0.5,
        is_workflow=True,
        has_refund=random.random() < 0.5,
    )
    return [setup]


def hourly(random: Random) -> list[Setup]:
    name = random.choice(("live", "clicks"))
    times = random_times(random, is_hourly=True)
    if name == "clicks":
        times = Times(None, "UTC", "", times.overlap, times.catch_up)
    return [Setup(name, name, {random.choice((OWN, "hourly")): times})]
