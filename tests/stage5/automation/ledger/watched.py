"""A system whose time passes and whose machines work, while the ledger judges what dts shows."""

from datetime import UTC, datetime
from random import Random

from tests.stage5.automation.ledger.ledger import Ledger, Outcome
from tests.stage5.automation.ledger.machines import Machines
from tests.stage5.automation.ledger.setups import HOUR, Document, Setup, Times, Work
from tests.stage5.automation.ledger.system import System

OUTCOMES: dict[Outcome, float] = {"done": 80, "failed": 12, "cancelled": 4, "lost": 4}
NOT_DONE = ("open", "unknown", "running")
GREEN = ("done", "done-twice")


class Watched:
    """Schedules are due at full hours, and people act between them."""

    def __init__(self, system: System, random: Random, now: int, setups: list[Setup]) -> None:
        self.system = system
        self.random = random
        self.now = now
        self.setups = {setup.name: setup for setup in setups}
        self.are_removed = False
        self.log: list[str] = []
        self.ledger = Ledger()
        self.machines = Machines(system, self.ledger, self.setups, self.note)
        self.listed: dict[Work, Document] = {}

    def note(self, event: str) -> None:
        self.log.append(f"{datetime.fromtimestamp(self.now, UTC):%m-%d %H:%M}  {event}")

    # Time and machines.

    def pass_hours(self, hours: int, *, is_down: bool = False) -> None:
        """Jump from one scheduled time to the next."""
        end = self.now - self.now % HOUR + hours * HOUR + 600
        for time in sorted({time for _, times in self.schedules() for time in times.between(self.now, end)}):
            self.pass_time_of_schedules(time)
            if not is_down:
                self.move_clock(time + 1)
                self.work()
        self.move_clock(end)

    def schedules(self) -> list[tuple[Setup, Times]]:
        present = [] if self.are_removed else self.setups.values()
        return [(setup, times) for setup in present for times in setup.schedules.values()]

    def pass_time_of_schedules(self, time: int) -> None:
        """Write into the ledger what is owed from this time on."""
        for setup, times in self.schedules():
            work = setup.work_at(times, time)
            is_last_time = times.hour is not None or setup.work_at(times, time + HOUR) != work
            if is_last_time and any(times.between(time - 1, time)):
                self.ledger.pass_last_time(work)

    def move_clock(self, time: int) -> None:
        if time > self.now:
            self.now = time
            self.system.move_clock(time)

    def take_tasks(self, *, may_lag: bool = True) -> None:
        """The scan for owed work may lag behind. That must change nothing, unless a follower is removed meanwhile."""
        with_owed_scan = self.random.random() < 0.3 or not may_lag
        self.machines.take(self.system.let_services_work(with_owed_scan), self.now)

    def work(self) -> None:
        """Most commands end at once. The others hang, or wait for a machine, until a later call."""
        passed_over: set[str] = set()
        has_ended = True
        while has_ended:
            self.take_tasks()
            has_ended = False
            for task_id in [task_id for task_id in self.machines.tasks if task_id not in passed_over]:
                chance = self.random.random()
                if chance < 0.8:
                    has_ended |= self.machines.end(task_id, self.random_outcome(task_id))
                    continue
                passed_over.add(task_id)
                if chance < 0.95:
                    self.machines.begin(task_id)

    def random_outcome(self, task_id: str) -> Outcome:
        if self.machines.tasks[task_id].command["name"] == "audit":
            return "failed"
        return self.random.choices(list(OUTCOMES), list(OUTCOMES.values()))[0]

    def drain(self) -> None:
        """Let all runs succeed, also those that repairs and schedules have yet to start."""
        for _ in range(300):
            # Steps and schedules that wait for another run ask again after some seconds.
            self.move_clock(self.now + 3)
            self.take_tasks()
            if not self.machines.tasks and self.system.is_idle():
                return
            for task_id in list(self.machines.tasks):
                self.machines.end(task_id, "done")
        raise AssertionError("the runs or repairs never end")

    # What dts shows.

    def name_of(self, job_id: str) -> str:
        return next((setup.name for setup in self.setups.values() if setup.job_id == job_id), job_id)

    def read_list(self) -> None:
        self.listed = {}
        for work in self.system.open_work():
            name = self.name_of(work["jobId"])
            self.ledger.require(name in self.setups or name == "wages", f"work is listed under the old name {name}")
            self.listed[Work(name, work["days"][0][:16], work["params"].get("region", ""))] = work

    def read_day(self, name: str, day: str) -> dict[Work, Document]:
        """Return the work in one cell of the table."""
        cell = {}
        for work in self.system.day_work(self.setups[name].job_id, day):
            period = (work["plannedAt"] or "")[:16] if name == "clicks" else day
            cell[Work(name, period, work["params"].get("region", ""))] = work
        return cell

    def owe_mail(self) -> None:
        """The follower owes each day that its leader has owed."""
        self.ledger.owed |= {work._replace(job="mail") for work in self.due_payouts() if self.ledger.is_settled(work)}

    def due_payouts(self) -> set[Work]:
        return {work for work in self.ledger.due if work.job == "pay"}

    def check_list(self, *, may_wait: bool = True) -> None:
        """Work that waits for the scheduler, for the run before it or for its input, is only in the table."""
        self.read_list()
        self.owe_mail()
        # If dts doubts a success, it lists that work, and its follower waits for it.
        doubted = (work for work, shown in self.listed.items() if shown["reason"] == "unknown")
        waiting = {work._replace(job="mail") for work in doubted if work.job == "pay"}
        unlisted = self.ledger.missing() - self.listed.keys() - waiting
        for name, day in sorted({(work.job, work.day) for work in unlisted if may_wait}):
            cell = self.read_day(name, day)
            unlisted -= {work for work, shown in cell.items() if shown["state"] in NOT_DONE or "waitsFor" in shown}
        self.ledger.require(not unlisted, f"lost: {min(unlisted, default='')} is owed, but not listed")

    def check_day(self, name: str, day: str) -> None:
        for work, shown in self.read_day(name, day).items():
            last = self.ledger.last(work)
            is_unknowable = last is not None and last.is_forgotten and work not in self.ledger.owed
            is_right = self.ledger.is_done(work) or is_unknowable or work in self.ledger.unjudged
            self.ledger.require(is_right or shown["state"] not in GREEN, f"green, but not done: {work}")

    def check_refused(self, works: list[Work]) -> None:
        """Try to start this work, which is done or closed."""
        for work in works:
            if work.job == "clicks":
                time = int(datetime.fromisoformat(work.period + "Z").timestamp())
                setup = self.setups["clicks"]
                self.system.backfill(setup.schedule_id(next(iter(setup.schedules))), time, time)
            elif work.job == "night":
                for line in self.ledger.lines[work]:
                    if line.outcome != "done" and not line.is_forgotten:
                        self.system.retry(line.run_id)
            else:
                refusal = self.system.run(self.setups[work.job].job_id, work.params(), f"probe{len(self.log)}")
                self.note(f"{work} is refused as {refusal or 'nothing'}")
                self.ledger.require(refusal, f"twice: {work} is done or closed, but a new run is not refused")
        self.take_tasks()
