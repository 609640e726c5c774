"""What people do to the jobs in one seed."""

from collections.abc import Callable
from datetime import datetime
from random import Random

from tests.stage5.automation.ledger import setups
from tests.stage5.automation.ledger.edited import Edited
from tests.stage5.automation.ledger.machines import time_in_id
from tests.stage5.automation.ledger.setups import DAY, HOUR, Setup, Work
from tests.stage5.automation.ledger.system import System

FIRST_DAYS = ("03-01", "03-09", "03-23", "03-30", "10-26")
"""Summer time begins or ends soon after most of them, in one of the zones."""
KINDS = (setups.payout, setups.night, setups.payout, setups.hourly)
REASONS = ("cancelled", "missed", "not-started", "schedule-changed", "schedule-paused", "unknown")


class Story(Edited):
    """It lasts about ten days, or two with an hourly job."""

    def __init__(self, seed: int, system_at: Callable[[int], System]) -> None:
        random = Random(seed)
        first_day = datetime.fromisoformat(f"2027-{random.choice(FIRST_DAYS)}T00:10Z")
        now = int(first_day.timestamp()) + random.randrange(24) * HOUR
        kind = KINDS[seed % len(KINDS)]
        super().__init__(system_at(now), random, now, kind(random))
        self.length = 2 * DAY if self.is_hourly else 10 * DAY
        self.is_old = False
        """Whether release 0.25.0 runs it."""

    def play(self, share: float = 1) -> None:
        """Make random moves for this share of its length."""
        moves = [self.edit_time, self.edit_zone, self.edit_day, self.edit_once, self.replace_schedule]
        moves += [self.pause_job, self.pause_schedule, self.resume, self.resume, self.outage, self.remove_and_add]
        moves += [self.trial, self.trial, self.run_by_hand, self.run_by_hand, self.run_again, self.retry, self.retry]
        moves += [self.repair, self.repair, self.backfill, self.close, self.roll_back, self.restore]
        moves += [self.run_now, self.race]
        moves += [] if self.is_old else [self.rename]
        end = self.now + share * self.length
        while self.now < end:
            self.pass_hours(self.some_hours())
            for number in range(self.random.choice((1, 1, 2, 3))):
                if number:
                    self.take_tasks()
                self.move_clock(self.now + 5)
                self.random.choice(moves)()
            self.work()
            if self.ledger.is_on and self.random.random() < 0.5:
                self.check_list()
            if self.ledger.is_on and self.random.random() < 0.25:
                work = self.some_work()
                self.check_day(work.job, work.day)

    def finish(self) -> None:
        """When nothing holds it back, all missing work is in the list, and repairs do it."""
        self.note("all goes on")
        self.resume()
        self.drain()
        self.check_list(may_wait=False)
        # A step, its workflow and a follower can each need a repair of their own.
        for _ in range(6):
            if not (self.repair_all(list(REASONS)) or self.finish_half_done_runs()):
                break
            self.drain()
        self.check_list(may_wait=False)
        if missing := self.ledger.missing():
            why = self.system.left_out_by_repair(REASONS)
            self.ledger.require(False, f"no repair does {min(missing)}: {why}")
        self.check_refused(self.random.sample(settled := self.settled(), min(3, len(settled))))

    def finish_half_done_runs(self) -> bool:
        """Follow the advice of a repair that leaves out such a day. Returns whether there was any."""
        half_done = [work for work in self.listed.values() if work["partlyDoneBy"]]
        for work in half_done:
            run_id = self.system.run_named(work["partlyDoneBy"])
            again = self.system.retry(run_id, False) == "unknown"
            refusal = self.system.retry(run_id, True) if again else ""
            self.note(f"retry {run_id}, {again=}: {refusal or 'starts'}")
            self.machines.insisted |= {run_id} if again else set()
        return bool(half_done)

    def settled(self) -> list[Work]:
        known = {*self.ledger.lines, *self.ledger.closed}
        return sorted(work for work in known if self.ledger.must_refuse(work))

    def some_work(self) -> Work:
        """Return work that is in progress, missing, recent or about to be due."""
        times = self.first.schedules[self.some_schedule()]
        near = [self.first.work_at(times, self.now - self.now % HOUR + days * DAY) for days in (-1, 0, 1)]
        running = [task.line.work for task in self.machines.tasks.values() if task.line]
        recent = [work for work, lines in self.ledger.lines.items() if lines][-8:]
        groups = [group for group in (near, running, sorted(self.ledger.missing()), recent) if group]
        return self.random.choice(self.random.choice(groups))

    def restore(self) -> None:
        """Back up, let the old server go on for a while, and lose all that it has done."""
        self.note("back up")
        self.system.back_up()
        lines = self.ledger.lines
        in_backup = {id(line) for each in lines.values() for line in each if line.outcome != "running"}
        if self.random.random() < 0.5:
            self.repair_all([reason for reason in REASONS if reason != "unknown"])
        self.pass_hours(self.some_hours())
        self.drain()
        self.note("restore")
        self.system.restore()
        for line in (line for each in lines.values() for line in each if id(line) not in in_backup):
            line.is_forgotten = True

    # Starts.

    def start(self, setup: Setup, params: setups.Document, *, again: bool = False) -> None:
        run_id = f"hand{len(self.log)}"
        if setup.name == "clicks":
            # A manual run has no scheduled time, and does none of its work.
            return
        followers = self.is_old or self.random.random() < 0.8
        params = {} if setup.name == "night" else params
        self.machines.asked_at[run_id] = self.now
        refusal = self.system.run(setup.job_id, params, run_id, again, followers)
        self.note(f"run {setup.job_id} {params} as {run_id}, {again=} {followers=}: {refusal or 'starts'}")
        if again:
            self.ledger.require(not refusal, f"refused as {refusal}, although somebody insists")
            self.machines.insisted.add(run_id)

    def trial(self) -> None:
        region = self.first.schedules[self.some_schedule()].region
        self.start(self.first, {"region": region} if region else {})

    def run_by_hand(self) -> None:
        work = self.some_work()
        self.start(self.setups[work.job], work.params())

    def run_again(self) -> None:
        work = self.some_work()
        self.start(self.setups[work.job], work.params(), again=not self.is_old or self.setups[work.job].once)

    def run_now(self) -> None:
        key = self.some_schedule()
        if self.first.name != "clicks":
            before = set(self.system.unfinished_runs())
            self.note(f"run the schedule {key} now: {self.system.run_now(self.first.schedule_id(key)) or 'starts'}")
            self.machines.asked_at |= dict.fromkeys(set(self.system.unfinished_runs()) - before, self.now)

    def race(self) -> None:
        """Start the work of the next time by hand, just while the scheduler starts it."""
        times = self.first.schedules[self.some_schedule()]
        time = next(times.between(self.now, self.now + 2 * DAY))
        if self.first.name in ("pay", "live"):
            self.pass_hours((time - self.now) // HOUR)
            self.pass_time_of_schedules(time)
            self.move_clock(time + 1)
            work = self.first.work_at(times, time)
            self.note(f"race for {work}")
            self.system.run_in_a_race(
                self.first.job_id, work.params(), f"hand{len(self.log)}", self.random.randrange(4)
            )
            self.take_tasks()
            self.move_clock(time + 600)

    def retry(self) -> None:
        lines = [line for each in self.ledger.lines.values() for line in each]
        newest = {line.run_id: line for line in sorted(lines, key=lambda line: line.started)}
        failed = [line for line in newest.values() if line.outcome in ("failed", "cancelled", "lost")]
        # A step is retried with the workflow around it.
        failed = [line for line in failed if not (line.is_forgotten or line.run_id.startswith("outer"))]
        if failed:
            run_id = self.random.choice(failed[-6:]).run_id
            again = self.random.random() < 0.25
            refusal = self.system.retry(run_id, again)
            self.note(f"retry {run_id}, {again=}: {refusal or 'starts'}")
            if again:
                self.machines.insisted.add(run_id)

    def repair(self) -> None:
        self.start_repair([self.some_job().job_id], self.random.sample(REASONS, 3))

    def repair_all(self, also: list[str]) -> bool:
        return self.start_repair([], also)

    def start_repair(self, job_ids: list[str], also: list[str]) -> bool:
        self.read_list()
        if "not-started" in also and not self.is_old:
            also = [*also, "outdated"]
        planned = self.system.repair(job_ids, also) if self.listed else []
        works = [work for work, listed in self.listed.items() if f"{listed['jobId']} {listed['workId']}" in planned]
        self.note(f"repair {job_ids} {also}: {[f'{work} ' + self.listed[work]['reason'] for work in works]}")
        self.machines.chosen |= {work for work in works if self.listed[work]["reason"] in ("unknown", "outdated")}
        return bool(planned)

    def backfill(self) -> None:
        key = self.some_schedule()
        times = self.first.schedules[key]
        first = self.now - (6 * HOUR if self.is_hourly else 3 * DAY)
        run_ids = self.system.backfill(self.first.schedule_id(key), first, self.now)
        self.note(f"backfill {key}: {run_ids}")
        for run_id in run_ids if self.first.name != "live" else ():
            self.ledger.ask_for(self.first.work_at(times, time_in_id(run_id)))
        if self.random.random() < 0.3:
            self.take_tasks()
            self.random.choice((self.pause_schedule, self.replace_schedule))()

    def close(self) -> None:
        work = self.some_work()
        shown = self.read_day(work.job, work.day).get(work)
        if shown and shown["workId"]:
            is_closed = self.system.close(self.setups[work.job].job_id, shown["workId"])
            self.note(f"close {work}: {is_closed}")
            if is_closed:
                self.ledger.close(work)

    def roll_back(self) -> None:
        work = self.some_work()
        if work.job == "pay" and not self.first.is_workflow:
            self.note(f"pay {work} as a step of outer{len(self.log)}")
            self.system.submit(f"outer{len(self.log) - 1}", setups.refunded_payout(self.first.job_id, work))
