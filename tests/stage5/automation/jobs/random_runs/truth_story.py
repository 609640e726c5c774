"""People edit, pause, add and remove the schedules of a payout, and start its work in every way."""

from collections.abc import Callable
from contextlib import suppress
from dataclasses import replace
from functools import partial
from typing import Any

from common.domain.errors import AlreadyDone, InvalidJob, InvalidTask, InvalidWorkflow
from common.domain.status import Answer
from common.features.schedules.schedule import Schedule
from common.features.stage5.jobs.once import obstacle_of
from common.features.workflows.workflow import Workflow
from common.text.timestamps import from_seconds
from dts_tools.doctor.history.passed_days import check_passed_days
from dts_tools.doctor.history.single_runs import check_single_runs
from stage5_ops.automation.repairs.closing import StoreClosing
from stage5_ops.automation.repairs.operations import CHOICES
from tests.stage5.automation.jobs.flows.stepped import ANN, workflow
from tests.stage5.automation.jobs.random_runs import mishaps
from tests.stage5.automation.jobs.random_runs.clock import DAY, HOUR, MINUTE
from tests.stage5.automation.jobs.random_runs.judged_payout import JOB, REGIONS, JudgedPayout, line_of
from tests.stage5.automation.jobs.random_runs.story import Move
from tests.stage5.automation.jobs.random_runs.truth_model import Line, Setup, Timetable

HOURS = (1, 5, 13, 23)
ZONES = ("UTC", "Europe/Berlin", "America/Los_Angeles", "Pacific/Auckland")


class TruthStory(JudgedPayout):
    length = 16

    def play(self) -> None:
        self.lines.append(f"{self.fields} {self.policies}")
        day = self.random.choice(("today", "yesterday"))
        self.make(self.create_job, Setup({JOB: self.timetable(JOB)}, day, once=self.random.random() < 0.65))
        if self.random.random() < 0.6:
            self.make(self.add_schedule, "pay-us")
        super().play()

    def moves(self) -> list[Move]:
        schedules = sorted(self.setup.schedules)
        now = self.truth.books.now
        near = {line for name in schedules for line in self.setup.lines(name, now - DAY, now + DAY)}
        lines = sorted(near | self.truth.missing())
        return [
            Move(9, self.pass_hours, (5, 11, 19, 24, 30)),
            Move(3 if self.is_down else 1, self.set_down, [not self.is_down]),
            Move(2, self.edit_hour, schedules),
            Move(1, self.edit_zone, schedules),
            Move(0.3, self.edit_weekends, schedules),
            Move(0.4, self.edit_zone_of_job, ("", *ZONES)),
            Move(0.3, self.edit_day, ("today", "yesterday")),
            Move(0.4, self.add_once, [] if self.setup.once else [""]),
            Move(0.8, self.add_schedule, sorted(REGIONS.keys() - schedules)),
            Move(0.6, self.remove_schedule, schedules),
            Move(1.2, self.pause_schedule, schedules),
            Move(1.5, self.resume_schedule, schedules),
            Move(0.7, self.pause_job, (0, 26)),
            Move(1, self.resume_job, [""] if self.pause_ids else []),
            Move(1.5, self.succeed, sorted(self.unfinished)),
            Move(1, self.fail, sorted(self.unfinished)),
            Move(1, self.cancel, sorted(self.unfinished)),
            Move(1, self.retry, self.failed),
            Move(0.4 if self.backup else 1.5, self.back_up, [""]),
            Move(1.3, self.restore, [""] if self.backup else []),
            Move(1.5, self.lose_what_follows_a_backup, (0, 11, 30) if self.truth.missing() else ()),
            Move(2.5, self.repair, ("", "unknown", "known", "known") if self.listed else ()),
            Move(0.7, self.close, sorted(self.listed)),
            Move(1.5, self.run_by_hand, lines),
            Move(0.5, self.run_as_step, lines),
            Move(0.5, self.run_again, sorted(self.ended) if "workflow" in self.fields else ()),
            Move(0.5, self.run_now, schedules),
            Move(0.6, self.backfill, schedules),
            Move(0.7, self.race_by_hand, lines),
            Move(0.7, self.race_with_schedule, schedules),
            Move(0.7, self.race_with_repair, sorted(self.listed)),
        ]

    def finish(self) -> None:
        """When nothing holds it back, each missing line is in the list itself, and a repair writes it."""
        mishaps.drop_backup(self.cluster.redis)
        self.lines.append("all goes on")
        self.is_down = False
        self.resume_job("")
        self.drain()
        self.truth.check_listed({line_of(work["params"]) for work in self.listed.values()})
        self.lines.append("repair all")
        self.repair("all")
        self.drain()
        # A repair stops at a day that it has to refuse. The next one leaves that day out.
        if self.truth.missing():
            self.repair("all")
            self.drain()
        self.check_cells()
        # A repair may refuse a day, if it says why.
        left_out = self.repairs.plan_repair(choose=CHOICES)["leftOut"] if self.truth.missing() else []
        unpaid = self.truth.missing() - {line_of(work["params"]) for work in left_out}
        assert not unpaid, f"a repair neither runs nor explains {sorted(unpaid)}"
        place = (self.cluster.redis, self.cluster.keys)
        assert not [*check_passed_days(*place), *check_single_runs(*place)], "the history checker raises a false alarm"

    # Definitions.

    def timetable(self, name: str) -> Timetable:
        return Timetable(REGIONS[name], self.random.choice(HOURS), self.random.choice(ZONES), on_weekends=True)

    def schedule_fields(self, name: str) -> dict[str, Any]:
        timetable = self.setup.schedules[name]
        cron = f"0 {timetable.hour} * * {'*' if timetable.on_weekends else 'MON-FRI'}"
        self.note(f"{cron} {timetable.zone}")
        return {"cron": cron, "timezone": timetable.zone, "params": {"region": timetable.region}} | self.policies[name]

    def create_job(self, setup: Setup) -> None:
        if setup.zone and JOB in setup.schedules:
            # A job and its own schedule must have the same zone.
            setup = replace(setup, schedules={**setup.schedules, JOB: replace(setup.schedules[JOB], zone=setup.zone)})
        self.truth.define(setup)
        params = {
            "day": {"type": "date", "default": setup.day},
            "region": {"default": "eu"},
            "batch": {"type": "integer", "default": 100},
        }
        job: dict[str, Any] = {"jobId": JOB, "params": params, **self.fields}
        job |= {"once": ["day", "region"]} if setup.once else {}
        job |= {"timezone": setup.zone} if setup.zone else {}
        job |= {"schedule": self.schedule_fields(JOB)} if JOB in setup.schedules else {}
        self.cluster.put_job(job)

    def put_schedule(self, name: str, timetable: Timetable | None) -> None:
        others = {other: times for other, times in self.setup.schedules.items() if other != name}
        setup = replace(self.setup, schedules=others | ({name: timetable} if timetable else {}))
        if name == JOB:
            self.create_job(setup)
            return
        self.truth.define(setup)
        if timetable:
            schedule = Schedule.of(self.schedule_fields(name) | {"job": JOB})
            assert self.service.put_schedule(name, schedule, ANN).answer.done
        else:
            assert self.service.delete_schedule(name, ANN) is Answer.OK

    def add_schedule(self, name: str) -> None:
        self.put_schedule(name, self.timetable(name))

    def remove_schedule(self, name: str) -> None:
        self.put_schedule(name, None)

    def edit_hour(self, name: str) -> None:
        self.put_schedule(name, replace(self.setup.schedules[name], hour=self.random.choice(HOURS)))

    def edit_zone(self, name: str) -> None:
        self.put_schedule(name, replace(self.setup.schedules[name], zone=self.random.choice(ZONES)))

    def edit_weekends(self, name: str) -> None:
        timetable = self.setup.schedules[name]
        self.put_schedule(name, replace(timetable, on_weekends=not timetable.on_weekends))

    def edit_zone_of_job(self, zone: str) -> None:
        self.create_job(replace(self.setup, zone=zone))

    def edit_day(self, day: str) -> None:
        self.create_job(replace(self.setup, day=day))

    def add_once(self, _: str) -> None:
        # It stops no run that exists already.
        self.truth.excuse(list(self.unfinished.values()))
        self.create_job(replace(self.setup, once=True))

    def pause_schedule(self, name: str) -> None:
        until = self.random.choice((None, from_seconds(self.cluster.clock.time() + 26 * HOUR)[:19] + "Z"))
        self.note(f"until {until}")
        self.service.pause_schedule(name, ANN, until)

    def resume_schedule(self, name: str) -> None:
        self.service.resume_schedule(name, ANN)

    def pause_job(self, hours: int) -> None:
        ends_at = from_seconds(self.cluster.clock.time() + hours * HOUR) if hours else None
        self.pause_ids.append(self.pauses.pause_jobs([JOB], "the bank is down", ANN, None, ends_at)["pauseId"])

    def resume_job(self, _: str) -> None:
        for pause_id in self.pause_ids:
            # It may have ended, or a restore may have removed it.
            with suppress(InvalidJob):
                self.pauses.resume_jobs([JOB], pause_id, ANN)

    # Starts.

    def attempt(self, line: Line, start: Callable[[], object], *, may_insist: bool = True) -> None:
        """After a refusal, the person sometimes insists."""
        try:
            start()
        except AlreadyDone as refusal:
            obstacle = obstacle_of(refusal)
            assert obstacle
            self.note(f"refused as {obstacle.state}")
            assert obstacle.state != "done" or line in self.truth.ledger, f"{line} is refused as done, but it is not"
            if may_insist and self.random.random() < 0.3:
                self.note("insists")
                self.truth.excuse([line])
                self.open_work.allow_again(JOB, obstacle.work_id, ANN)
                start()

    def run_by_hand(self, line: Line, *, may_insist: bool = True) -> None:
        params = line._asdict() | self.random.choice(({}, {"batch": 5}))
        run = partial(self.cluster.jobs.run_job, followers=self.random.choice((True, False)))
        run_id = f"hand{self.random.randrange(10**6)}"
        self.note(f"{run_id} {params}")
        self.attempt(line, partial(run, JOB, params, ANN, run_id=run_id), may_insist=may_insist)

    def run_as_step(self, line: Line) -> None:
        outer = Workflow.of(workflow({"wages": {"job": JOB, "params": line._asdict()}}))
        self.service.submit_workflow(f"outer{len(self.lines)}", outer, ANN)

    def run_again(self, run_id: str) -> None:
        with suppress(InvalidWorkflow):
            self.attempt(self.ended[run_id], partial(self.service.repeat_workflow, run_id, ANN))

    def retry(self, run_id: str) -> None:
        # A child run can't be retried without its outer run.
        with suppress(AlreadyDone, InvalidTask):
            self.cluster.retry(run_id)

    def run_now(self, name: str) -> None:
        with suppress(AlreadyDone):
            self.service.run_schedule(name, ANN)

    def backfill(self, name: str) -> None:
        now = self.cluster.clock.time()
        first, last = (from_seconds(time)[:19] + "Z" for time in (now - 2 * DAY, now))
        self.service.backfill_schedule(name, first, last, ANN)

    def repair(self, choice: str) -> None:
        known = [reason for reason in CHOICES if reason != "unknown"]
        reasons = {"": [], "unknown": ["unknown"], "known": known, "all": CHOICES}[choice]
        self.read_list()
        planned = self.repairs.plan_repair([JOB], choose=reasons)["runs"] if self.listed else []
        chosen = [work for work in planned if self.listed[work["workId"]]["reason"] == "unknown"]
        self.truth.excuse([line_of(work["params"]) for work in chosen if "unknown" in reasons])
        if planned:
            self.note(f"plans {[str(line_of(work['params'])) for work in planned]}")
            self.has_repaired = True
            self.repairs.start_repair([work["key"] for work in planned], False, ANN)

    def lose_what_follows_a_backup(self, hours: int) -> None:
        """Single moves rarely make this order: missing work is backed up, then done, and then restored."""
        self.back_up("")
        self.is_down = False
        self.resume_job("")
        self.pass_hours(hours)
        self.let_services_work(may_lag=False)
        self.repair("known")
        self.drain()
        self.note("restore")
        self.restore("")

    def close(self, work_id: str) -> None:
        if StoreClosing.on(self.service).close_work(JOB, [work_id], "paid at the bank", ANN)["closed"]:
            self.truth.close(line_of(self.listed[work_id]["params"]))

    def race(self, first: Callable[[], object], line: Line) -> None:
        second = partial(self.run_by_hand, line, may_insist=False)
        mishaps.interleave(self.cluster.redis, first, second, self.random.randrange(5))

    def race_by_hand(self, line: Line) -> None:
        self.race(partial(self.run_by_hand, line, may_insist=False), line)

    def race_with_schedule(self, name: str) -> None:
        now = self.cluster.clock.time()
        time = next(self.setup.schedules[name].times(now, now + 4 * DAY))
        self.advance_to(time + 1)
        self.race(self.let_scheduler_work, self.setup.line_at(name, time))
        self.advance_to(time + 10 * MINUTE)

    def race_with_repair(self, work_id: str) -> None:
        line = line_of(self.listed[work_id]["params"])
        self.repair("known")
        self.race(self.repairer.step, line)
