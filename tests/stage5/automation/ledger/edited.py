"""A watched system whose jobs and schedules people edit, pause, replace and rename."""

from dataclasses import replace
from random import Random
from typing import NamedTuple

from tests.stage5.automation.ledger import setups
from tests.stage5.automation.ledger.setups import HOUR, HOURS, OWN, SHIFTS, ZONES, Setup, Times
from tests.stage5.automation.ledger.system import System
from tests.stage5.automation.ledger.watched import Watched


class Pause(NamedTuple):
    name: str
    pause_id: str
    end: int
    """0 if it lasts until it is resumed."""


class Edited(Watched):
    def __init__(self, system: System, random: Random, now: int, jobs: list[Setup]) -> None:
        super().__init__(system, random, now, jobs)
        self.is_hourly = self.first.name in ("live", "clicks")
        self.pauses: list[Pause] = []
        self.paused_schedules: set[tuple[str, str]] = set()
        for setup in jobs:
            self.add(setup)

    @property
    def first(self) -> Setup:
        """The job that has the schedules."""
        return next(iter(self.setups.values()))

    def some_hours(self) -> int:
        return self.random.choice((1, 2, 3, 5) if self.is_hourly else (1, 3, 8, 14, 24, 30, 40))

    def some_job(self) -> Setup:
        return self.random.choice([self.first, *self.setups.values()])

    def some_schedule(self) -> str:
        return self.random.choice(sorted(self.first.schedules))

    # Definitions.

    def put_job(self, setup: Setup, formerly: str = "") -> str:
        """Returns why it is refused, or ''."""
        job = setup.document(self.first.job_id) | ({"formerly": formerly} if formerly else {})
        return self.system.put_job(job)

    def put_schedule(self, setup: Setup, key: str) -> str:
        if key == OWN:
            return self.put_job(setup)
        return self.system.put_schedule(key, setup.schedules[key].document() | {"job": setup.job_id})

    def add(self, setup: Setup) -> None:
        """Store a job and its schedules. A time that summer time moves across midnight is replaced."""
        self.note(f"add {setup}")
        if setup.name == "night":
            assert not self.system.put_job(setup.step_document())
        self.setups[setup.name] = replace(setup, schedules={})
        if OWN not in setup.schedules:
            assert not (problem := self.put_job(setup)), problem
        for key, times in sorted(setup.schedules.items()):
            self.add_schedule(key, times)

    def add_schedule(self, key: str, times: Times) -> None:
        while not self.edit_schedule(key, times):
            times = replace(times, hour=self.random.choice(HOURS))

    def edit_schedule(self, key: str, times: Times) -> bool:
        setup = replace(self.first, schedules={**self.first.schedules, key: times})
        return self.accept(setup, f"schedule {key}: {times}", self.put_schedule(setup, key))

    def edit_job(self, setup: Setup, change: str) -> bool:
        is_step = setup.name == "night"
        problem = self.system.put_job(setup.step_document()) if is_step else self.put_job(setup)
        return self.accept(setup, f"edit {setup.name}: {change}", problem)

    def accept(self, setup: Setup, change: str, problem: str) -> bool:
        self.note(f"{change} {problem}")
        assert not problem or "summer time" in problem, problem
        if not problem:
            self.setups[setup.name] = setup
        return not problem

    def edit_time(self) -> None:
        key = self.some_schedule()
        if not self.is_hourly:
            self.edit_schedule(key, replace(self.first.schedules[key], hour=self.random.choice(HOURS)))

    def edit_zone(self) -> None:
        key = self.some_schedule()
        zone = self.random.choice(ZONES)
        if self.first.zone and self.random.random() < 0.5:
            self.edit_job(replace(self.first, zone=zone), zone)
        elif self.first.name != "clicks":
            self.edit_schedule(key, replace(self.first.schedules[key], zone=zone))

    def edit_day(self) -> None:
        if not self.is_hourly:
            (day,) = SHIFTS.keys() - {self.first.day}
            self.edit_job(replace(self.first, day=day), day)

    def edit_once(self) -> None:
        setup = self.some_job()
        if self.is_hourly or not self.edit_job(replace(setup, once=not setup.once), f"once={not setup.once}"):
            return
        self.machines.insisted.update(self.system.unfinished_runs())
        for line in (line for work, lines in self.ledger.lines.items() if work.job == setup.name for line in lines):
            # With `once`, a trial counts. And it stops no run that exists already.
            line.is_trial = line.is_trial and setup.name == "night"
            line.is_meant = line.is_meant or line.outcome == "running"

    def remove_schedule(self, key: str) -> None:
        self.note(f"remove the schedule {key}")
        self.paused_schedules.discard((self.first.name, key))
        others = {other: times for other, times in self.first.schedules.items() if other != key}
        self.setups[self.first.name] = replace(self.first, schedules=others)
        if key == OWN:
            assert not self.put_job(self.first)
        else:
            self.system.remove_schedule(key)

    def replace_schedule(self) -> None:
        key = self.some_schedule()
        old = self.first.schedules[key]
        self.remove_schedule(key)
        self.pass_hours(self.random.choice((0, 1, self.some_hours())))
        times = old if self.is_hourly else setups.random_times(self.random, old.region)
        self.add_schedule(key if key == OWN else f"schedule{len(self.log)}", times)

    def remove_and_add(self) -> None:
        self.resume()
        self.take_tasks(may_lag=False)
        jobs = list(self.setups.values())
        self.note("remove all jobs")
        # A follower that does not exist at a day's time owes nothing for what its leader has done in advance.
        early = (work for work in list(self.ledger.lines) if work.job == "pay" and work not in self.ledger.due)
        self.ledger.unjudged |= {work._replace(job="mail") for work in early if self.ledger.is_settled(work)}
        for key in sorted(self.first.schedules.keys() - {OWN}):
            self.system.remove_schedule(key)
        for setup in reversed(jobs):
            self.machines.remove_job(setup.job_id)
        self.are_removed = True
        self.pass_hours(self.random.choice((0, 1, self.some_hours())))
        self.are_removed = False
        for setup in jobs:
            self.add(setup)

    def rename(self) -> None:
        """The schedules and the follower that name the job are removed for that moment."""
        old = self.some_job()
        setup = replace(old, job_id=f"{old.name}{len(self.log)}")
        self.note(f"rename {old.job_id} to {setup.job_id}")
        separate = sorted(old.schedules.keys() - {OWN})
        followers = [self.setups["mail"]] if old.name == "pay" else []
        if separate or followers:
            self.resume()
            self.take_tasks(may_lag=False)
        for key in separate:
            self.system.remove_schedule(key)
        for follower in followers:
            self.machines.remove_job(follower.job_id)
        # The old release has accepted times that summer time moves across midnight.
        while problem := self.put_job(setup, formerly=old.job_id):
            assert "summer time" in problem, problem
            times = replace(setup.schedules[OWN], hour=self.random.choice(HOURS))
            setup = replace(setup, schedules={**setup.schedules, OWN: times})
        self.setups[setup.name] = setup
        assert not any(problems := list(map(self.put_job, followers))), problems
        for key in separate:
            self.add_schedule(key, setup.schedules[key])

    # Pauses and outages.

    def pause_job(self) -> None:
        """Pauses can overlap. A planned one begins and ends by itself, half an hour after the times of schedules."""
        setup = self.some_job()
        start = end = 0
        if self.random.random() < 0.4:
            start = self.now - self.now % HOUR + self.some_hours() * HOUR + HOUR // 2
            end = start + self.some_hours() * HOUR
        self.note(
            f"pause {setup.job_id}"
            + (f" in {(start - self.now) // HOUR} h for {(end - start) // HOUR} h" if end else "")
        )
        self.pauses.append(Pause(setup.name, self.system.pause_job(setup.job_id, start, end), end))

    def pause_schedule(self) -> None:
        key = self.some_schedule()
        self.note(f"pause the schedule {key}")
        self.system.pause_schedule(self.first.schedule_id(key))
        self.paused_schedules.add((self.first.name, key))

    def resume(self) -> None:
        for pause in self.pauses:
            if not pause.end or pause.end > self.now:
                self.note(f"resume {pause.name}")
                self.system.resume_job(self.setups[pause.name].job_id, pause.pause_id)
        for name, key in sorted(self.paused_schedules):
            self.note(f"resume the schedule {key}")
            self.system.resume_schedule(self.setups[name].schedule_id(key))
        self.pauses.clear()
        self.paused_schedules.clear()

    def outage(self) -> None:
        hours = 2 * self.some_hours()
        self.note(f"outage of {hours} hours")
        self.pass_hours(hours, is_down=True)
