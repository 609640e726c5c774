"""Bad nights and outages of a daily payout, its follower and a sync, while people start work in every way."""

from collections.abc import Sequence
from functools import partial
from random import Random
from typing import Any

from common.domain.errors import InvalidWorkflow
from common.domain.result import exit_result
from common.domain.status import Answer
from common.text.timestamps import from_seconds
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.gaps.restore import mark_unknown_days
from stage5_ops.automation.gaps.services import LeftOutScan
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.automation.reruns.from_step.operations import Reruns
from stage5_ops.hosting.backup.store.hold import HoldControl
from tests.stage5.automation.jobs.flows.stepped import ANN, BOB, workflow
from tests.stage5.automation.jobs.random_runs.clock import DAY
from tests.stage5.automation.jobs.random_runs.cluster import SERVER, TERM, Cluster
from tests.stage5.automation.jobs.random_runs.ledger_model import Ledger, Run, Work
from tests.stage5.automation.jobs.random_runs.story import Move, Story

TASK = {"task": {"content": "./write"}}
STEPS = {"workflow": workflow({"read": {}, "write": {"needs": ["read"]}})}
DATED = {"params": {"day": {"type": "date", "default": "today"}}}
SAME_DAY = {"day": {"from": "day"}}
OUTER = {"jobId": "outer", "workflow": {"tasks": {"wages": {"job": "pay", "params": SAME_DAY}}}} | DATED
EXPERIMENT = Work("pay", "2020-01-01")
REASONS = ("cancelled", "missed", "not-started", "unknown")


def generate_jobs(random: Random) -> dict[str, dict[str, Any]]:
    def common(name: str) -> dict[str, Any]:
        return {"jobId": name, "oneAtATime": random.choice((None, None, True))}

    def nightly(hour: int) -> dict[str, Any]:
        overlap = random.choice(("skip", "queue", "allow"))
        catch_up = random.choice(("last", "all"))
        return {"schedule": {"cron": f"0 {hour} * * *", "timezone": "UTC", "overlap": overlap, "catchUp": catch_up}}

    shapes: list[dict[str, Any]] = [TASK, STEPS]
    follows = {"after": {"job": "pay", "params": SAME_DAY}}
    return {
        "pay": common("pay") | nightly(2) | DATED | random.choice(shapes),
        "mail": common("mail") | follows | DATED | random.choice(shapes),
        "sync": common("sync") | nightly(3) | TASK,
    }


class RepairStory(Story):
    length = 70

    def __init__(self, cluster: Cluster, random: Random) -> None:
        super().__init__(cluster, random)
        self.ledger = Ledger()
        self.jobs = generate_jobs(random)
        self.scan = ScheduleScan(cluster.store, TERM, cluster.clock)
        self.open_work = StoreOpenWork.on(cluster.service)
        self.repairs = StoreRepairs.on(cluster.service)
        self.restart_service("")
        self.ready: list[str] = []
        self.listed: dict[Work, str] = {}
        """The ids of the work that is not done, for any reason."""
        self.plans: list[list[str]] = []
        """What people have been shown. They may click much later."""
        self.last_payout: Run | None = None
        self.passes_day_on = False
        """Whether that run has done a day that a schedule had asked for."""

    def play(self) -> None:
        for job in self.jobs.values():
            self.lines.append(str(job))
            self.cluster.put_job(job)
        self.cluster.put_job(OUTER)
        super().play()

    def moves(self) -> list[Move]:
        ledger = self.ledger
        ended = ledger.with_state("failed", "succeeded")
        with_steps = [run for run in ended if "workflow" in self.jobs[run.work.job] and not run.outer]
        known = sorted({*ledger.open, *self.listed, *(run.work for run in ended[-3:]), EXPERIMENT})
        return [
            Move(9, self.fail, self.ready),
            Move(12, self.succeed, self.ready),
            Move(2, self.pass_a_night, [""]),
            Move(1, self.backfill_days_ago, (2, 3, 5)),
            Move(2.5, self.run_by_hand, known),
            Move(1, self.run_as_step, [work for work in known if work.job == "pay"]),
            Move(1, self.retry, ledger.with_state("failed", "cancelled")),
            Move(1.5, self.cancel, ledger.with_state("unfinished")),
            Move(1, self.close, list(self.listed)),
            Move(1, self.run_from_last_step, with_steps),
            Move(0.5, self.submit_again, with_steps),
            Move(2, self.show_repair, ["", "", *REASONS] if self.listed else []),
            Move(2, self.repair, self.plans[-2:]),
            Move(1, self.repair_twice, self.plans[-1:]),
            Move(1, self.overtake_repair, list(ledger.open)),
            Move(4, self.let_service_work, [""] if self.plans else []),
            Move(0.5, self.restart_service, [""]),
            *self.moves_without_pauses(),
        ]

    def moves_without_pauses(self) -> list[Move]:
        is_quiet = not self.ledger.with_state("unfinished") and not self.waiting_days()
        return [
            Move(0.5, self.run_now, [""]),
            Move(0.7, self.miss_nights, (2, 3)),
            Move(2, self.restore_backup_of_days_ago, (1, 2) if is_quiet else ()),
        ]

    def finish(self) -> None:
        self.drain()
        # A repair leaves out work of which another run has done some steps, and advises to retry that run.
        for run in self.ledger.with_state("failed", "cancelled"):
            others = [other.work for other in self.ledger.runs.values() if other is not run]
            has_no_run = not self.ledger.open.get(run.work)
            if run.finished_steps and run.work in self.listed and (run.work in others or has_no_run):
                self.make(self.retry, run)
                self.drain()
        # It also leaves out work whose follower is done. Each round can leave the days of followers to the next one.
        for followers in (True, False, True):
            if plan := self.repairs.plan_repair(choose=REASONS, followers=followers)["runs"]:
                self.ledger.chosen |= self.listed.keys()
                self.plans.append([item["key"] for item in plan])
                self.make(self.repair, self.plans[-1])
                self.drain()
        left_out = [item["reason"]["text"] for item in self.repairs.plan_repair(choose=REASONS)["leftOut"]]
        assert not self.listed, f"a repair leaves work undone although nothing fails: {left_out}"

    def drain(self) -> None:
        for _ in range(100):
            while self.ready:
                self.make(self.succeed, self.ready[0])
            if all(repair["state"] != "running" for repair in self.repairs.repairs()):
                assert not self.ledger.with_state("unfinished"), "a run never ends"
                return
            self.make(self.let_service_work, "")
        raise AssertionError("a repair never ends")

    def observe(self) -> None:
        self.cluster.clock.advance(2)
        while not self.scan.step():
            pass
        self.ready = self.cluster.ready()
        for run in self.enter_new_runs():
            assert run.work not in self.ledger.unknown, "a schedule starts a day that the lost server may have done"
            if run.work.job == "mail":
                assert self.last_payout
                assert self.last_payout.has_followers, "a run without followers starts one"
        for run in self.ledger.with_state("unfinished"):
            if any(old.was_retried for old in run.sources) and self.cluster.status(run.id).final:
                assert "was retried" in self.cluster.error(f"{run.id}.read"), "a run from a step ends without a reason"
                run.state = "refused"
        self.compare_open_work()

    def compare_open_work(self) -> None:
        # The entry of a leader can lead to one of its follower.
        for _ in range(2):
            LeftOutScan(self.cluster.store).step()
        self.listed = self.read_list(all_reasons=True)
        self.ledger.check_lists(self.read_list(all_reasons=False), self.listed, self.waiting_days())
        table = StoreDays.on(self.cluster.service).day_table()
        cells = {Work(row["jobId"], day["day"]): day["state"] for row in table["jobs"] for day in row["days"]}
        self.ledger.check_table(cells, self.listed)

    def read_list(self, *, all_reasons: bool) -> dict[Work, str]:
        rows = self.open_work.open_work(per_job=100, all_reasons=all_reasons)["jobs"]
        return {
            Work(row["jobId"], str(work["params"].get("day", ""))): work["workId"]
            for row in rows
            for work in row["work"]
        }

    def waiting_days(self) -> list[Work]:
        (stored,) = self.cluster.store.schedules(["pay"])
        assert stored
        return [Work("pay", from_seconds(turn.time)[:10]) for turn in stored.due.state.waiting]

    def enter_new_runs(self) -> list[Run]:
        new = []
        for job in self.jobs:
            for number, run_id in enumerate(self.cluster.runs_of(job), 1):
                if run_id in self.ledger.runs:
                    continue
                task = self.cluster.task(run_id if "task" in self.jobs[job] else f"{run_id}.write")
                work = Work(job, task.spec.env.get("PARAM_DAY", ""))
                has_schedule = job != "mail" or self.passes_day_on
                run = Run(run_id, number, work, has_schedule, next(self.ledger.moments))
                self.ledger.runs[run_id] = run
                self.note(f"{run} starts {work.day}")
                new.append(run)
        return new

    def execute(self, task_id: str, code: int) -> tuple[Run, str]:
        step = "read" if task_id.endswith(".read") else "write"
        run = self.ledger.runs[task_id.removesuffix(f".{step}")]
        self.note(str(run))
        assert step not in run.finished_steps, "a step runs although its result exists"
        run.began = next(self.ledger.moments)
        self.cluster.backend.ends(self.cluster.backend.run(task_id, SERVER), exit_result(code))
        return run, step

    def fail(self, task_id: str) -> None:
        run, _ = self.execute(task_id, 1)
        self.ledger.fails(run)

    def succeed(self, task_id: str) -> None:
        run, step = self.execute(task_id, 0)
        run.finished_steps.add(step)
        if run.work.job == "pay":
            self.last_payout = run
            self.passes_day_on = run.is_owed or run.work in self.listed
        if step == "write":
            self.ledger.succeeds(run)

    def pass_a_night(self, _: str) -> None:
        """Each move happens soon after midnight, so the time of this day becomes due."""
        self.ledger.asked.add(self.day())
        self.cluster.clock.advance(DAY)

    def day(self, ago: int = 0) -> str:
        return from_seconds(self.cluster.clock.time() - ago * DAY)[:10]

    def miss_nights(self, count: int) -> None:
        for _ in range(count):
            self.pass_a_night("")

    def restore_backup_of_days_ago(self, days: int) -> None:
        """The store is as it was at the backup, and knows nothing of what the lost server has done since."""
        backup_at = from_seconds(self.cluster.clock.time())
        self.miss_nights(days)
        self.ledger.unknown |= {Work("pay", self.day(ago + 1)) for ago in range(days)}
        hold = {"since": from_seconds(self.cluster.clock.time()), "backupAt": backup_at}
        self.cluster.redis.hset(self.cluster.keys.restore_hold, mapping=hold)
        mark_unknown_days(self.cluster.store, ANN)
        assert HoldControl(self.cluster.store).resume() is Answer.OK

    def backfill_days_ago(self, days: int) -> None:
        day = self.day(days)
        repeated = self.ledger.repeated(Work("pay", day), followers=True)
        filled = self.cluster.service.backfill_schedule("pay", f"{day}T00:00Z", f"{day}T23:00Z", ANN).document or {}
        if filled.get("taskIds") or filled.get("workflowIds"):
            self.ledger.asked.add(day)
            self.ledger.unknown.discard(Work("pay", day))
            self.check_names(filled.get("warnings", ()), repeated)

    def run_now(self, _: str) -> None:
        repeated = self.ledger.repeated(Work("pay", self.day()), followers=True)
        started = self.cluster.service.run_schedule("pay", ANN)
        if started.answer is Answer.OK and started.document:
            self.check_names(started.document.get("warnings", ()), repeated)

    def run_by_hand(self, work: Work) -> None:
        followers = self.choose_followers()
        repeated = self.ledger.repeated(work, followers=followers)
        is_new = not any(run.work.day == work.day for run in self.ledger.runs.values())
        start = partial(self.cluster.jobs.run_job, followers=followers)
        started = start(work.job, {"day": work.day} if work.day else {}, ANN, run_id=f"hand{len(self.ledger.runs)}")
        repeats = [repeat for repeat in started.get("repeats", ()) if repeat["state"] in ("done", "running")]
        assert not (is_new and repeats), "a first run is warned of an earlier one"
        assert [repeat["jobId"] for repeat in repeats if work.day] == repeated, "an answer names other repeated work"
        self.enter_run_by_hand(repeated, followers=followers)

    def run_as_step(self, work: Work) -> None:
        outer = f"outer{len(self.ledger.runs)}"
        repeated = self.ledger.repeated(work, followers=False)
        self.cluster.start_run("outer", outer, day=work.day)
        self.check_names(self.cluster.repeats(outer), repeated)
        self.cluster.settle()
        self.enter_run_by_hand([], followers=False).outer = outer

    def submit_again(self, old: Run) -> None:
        followers = self.choose_followers()
        repeated = self.ledger.repeated(old.work, followers=followers)
        self.cluster.service.repeat_workflow(old.id, ANN, followers)
        self.enter_run_by_hand(repeated, followers=followers)

    def choose_followers(self) -> bool:
        followers = self.random.random() < 0.7
        self.note("with followers" if followers else "without followers")
        return followers

    def enter_run_by_hand(self, repeated: Sequence[str], *, followers: bool) -> Run:
        (run,) = self.enter_new_runs()
        run.is_owed = False
        run.has_followers = followers
        self.check_names(self.cluster.repeats(run.id), repeated)
        return run

    def check_names(self, warnings: Sequence[str], jobs: Sequence[str]) -> None:
        for job in jobs:
            assert any(f"{job}#" in warning for warning in warnings), f"a day of {job} is repeated without a word"

    def run_from_last_step(self, old: Run) -> None:
        status = self.cluster.status(old.id)
        followers = self.choose_followers()
        repeated = self.ledger.repeated(old.work, followers=followers)
        reruns = Reruns.on(self.cluster.service)
        try:
            reruns.rerun(old.id, ["write"], ANN, followers=followers)
        except InvalidWorkflow as refusal:
            self.note(str(refusal))
            assert old.work in [run.work for run in self.ledger.with_state("unfinished")], "a refusal has no reason"
            return
        run = self.enter_run_by_hand(repeated, followers=followers)
        run.sources = [old, *old.sources]
        run.finished_steps.add("read")
        assert run.work == old.work, "a run from a step does other work"
        assert self.cluster.status(old.id) is status, "a run from a step changes the old run"

    def retry(self, run: Run) -> None:
        followers = self.choose_followers()
        run.has_followers &= followers
        repeated = self.ledger.repeated(run.work, followers=run.has_followers, but=run)
        target = run.outer or run.id
        if followers:
            self.cluster.retry(target)
        elif self.cluster.is_workflow(target):
            self.cluster.service.retry_workflow(target, ANN, followers=False)
        else:
            self.cluster.service.retry([target], ANN, followers=False)
        self.check_names(self.cluster.repeats(target), repeated)
        self.ledger.retries(run)

    def cancel(self, run: Run) -> None:
        self.cluster.cancel(run.outer or run.id)
        run.state = "cancelled"

    def close(self, work: Work) -> None:
        self.open_work.close_work(work.job, [self.listed[work]], "paid by hand", ANN)
        self.ledger.closes(work)

    def show_repair(self, reason: str) -> None:
        plan = self.repairs.plan_repair(choose=[reason] if reason else [])
        shown = [
            Work(item["jobId"], item["params"].get("day", ""))
            for item in (*plan["runs"], *plan["leftOut"], *plan["notDone"])
        ]
        assert len(shown) == len(set(shown)), "a plan names work twice"
        assert self.ledger.open.keys() <= set(shown) <= self.listed.keys(), "a plan does not name the open work"
        under_way = {run.work for run in self.ledger.with_state("unfinished")}
        if all(repair["state"] != "running" for repair in self.repairs.repairs()):
            assert self.listed.keys() <= {*shown, *under_way}, "a plan hides a day that is not done"
        if reason:
            self.ledger.chosen.update(shown[: len(plan["runs"])])
        days = [item["params"]["day"] for item in plan["runs"] if item["jobId"] == "pay"]
        assert days == sorted(days), "a plan is not in the order of the days"
        self.note(f"leaves out {[item['reason']['code'] for item in plan['leftOut']]}")
        if plan["runs"]:
            self.plans.append([item["key"] for item in plan["runs"]])

    def repair(self, keys: list[str], by: str = ANN) -> None:
        self.repairs.start_repair(keys, self.random.random() < 0.4, by)

    def repair_twice(self, keys: list[str]) -> None:
        self.repair(keys, ANN)
        self.repair(keys, BOB)

    def overtake_repair(self, work: Work) -> None:
        """Somebody starts the work by hand between the click and the service's turn."""
        if planned := self.repairs.plan_repair([work.job])["runs"]:
            self.repair([item["key"] for item in planned])
        self.run_by_hand(work)
        self.let_service_work("")

    def restart_service(self, _: str) -> None:
        self.service = Repairer(self.cluster.store)

    def let_service_work(self, _: str) -> None:
        self.service.step()
        ended = self.ledger.with_state("failed", "cancelled", "succeeded")
        for run in [run for run in ended if not self.cluster.status(run.id).final] + self.enter_new_runs():
            self.started_by_repair(run)

    def started_by_repair(self, run: Run) -> None:
        self.note(f"it starts {run}")
        self.ledger.repair_starts(run)
        job = run.work.job
        run.is_owed |= run.work.day in self.ledger.asked
        if self.jobs[job].get("schedule", {}).get("overlap") in ("skip", "queue"):
            together = [other for other in self.ledger.with_state("unfinished") if other.work.job == job]
            assert not any(other.is_owed for other in together if other is not run), "a repair ignores `overlap`"

    def name(self, target: Any) -> str:
        return f"plan {self.plans.index(target)}" if isinstance(target, list) else str(target)
