"""The system under test: a real store and its services, behind calls that take and return only JSON values.

Release 0.25.0 runs this file too (old_process.py), so it imports only what both releases have.
"""

import json
from collections.abc import Callable, Sequence
from typing import Any, TypedDict

from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt
from common.domain.errors import AlreadyDone, Rejected
from common.domain.result import Reason, Result, exit_result
from common.domain.status import Answer, Status
from common.features.schedules.schedule import Schedule
from common.features.stage5.jobs.once import obstacle_of
from common.features.workflows.workflow import Workflow
from common.process.service import Service
from common.store.tasks import TaskStore
from common.text.timestamps import from_seconds
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.jobs.flows.followers import Followers
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.pauses.operations import StorePauses
from stage5_ops.automation.repairs.closing import StoreClosing
from stage5_ops.automation.repairs.keys import RUNNING as REPAIRS
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.hosting.backup.store.hold import HoldControl
from tests.stage5.automation.jobs.flows.stepped import ANN, ROOT, Flows, returning
from tests.stage5.automation.jobs.random_runs import mishaps
from tests.stage5.automation.jobs.random_runs.clock import KEY as CLOCK
from tests.stage5.automation.jobs.random_runs.cluster import SERVER, TERM, Cluster
from tests.stage5.console.conftest import BOOT
from tests.support.store_invariants import assert_consistent

NEXT_BOOT = "next-boot"

Document = dict[str, Any]


class Command(TypedDict):
    """A task as its machine sees it."""

    task_id: str
    workflow: str
    name: str
    day: str
    region: str
    scheduled_at: str


class _SchedulerClock(SystemClock):
    """Follows the store's clock without asking it."""

    seconds = 0

    def monotonic(self) -> float:
        return self.seconds


class System:
    """A start returns '' or the state that the gate has refused, and a change '' or why it is invalid."""

    def __init__(
        self,
        redis: Redis,
        now: int,
        owed_scan: Callable[[TaskStore], Service],
        doubt: Callable[[TaskStore, str], object],
    ) -> None:
        """`owed_scan` and `doubt` are in other modules in each release."""
        # A client with one connection saves the checks of the pool.
        redis = redis.client()
        self.cluster = Cluster(redis)
        self._jobs = StoreJobs(self.cluster.store)
        # A manual run counts `today` by the clock of its process.
        self._jobs._starter._clock = self.cluster.clock
        self._redis = redis
        self._service = self.cluster.service
        self._owed_scan = owed_scan(self.cluster.store)
        self._doubt = doubt
        self._work = StoreOpenWork.on(self._service)
        self._days = StoreDays.on(self._service)
        self._repairs = StoreRepairs.on(self._service)
        self._pauses = StorePauses.on(self._service)
        self._backup_at = ""
        self._clock = _SchedulerClock()
        self._restart()
        self.move_clock(now)

    # Time and services.

    def move_clock(self, now: int) -> None:
        """Each script takes a millisecond, so move it by at least a few seconds."""
        self._redis.set(CLOCK, now * 1000)
        self._clock.seconds = now

    def let_services_work(self, with_owed_scan: bool = True) -> list[str]:
        """Returns the tasks that wait for a machine. A service that has nothing to do is left out, to save time."""
        while not self._scheduler.step():
            pass
        if with_owed_scan:
            self._owed_scan.step()
        has_followers, has_repairs, ready = self._settle()
        if has_followers:
            self._followers.step()
        if has_repairs:
            # One step notes the end of a run, and the next starts the work behind it.
            self._repairer.step()
            self._repairer.step()
        if has_followers or has_repairs:
            _, _, ready = self._settle()
        return ready

    def _settle(self) -> tuple[bool, bool, list[str]]:
        Flows.settle(self.cluster)
        keys = self.cluster.keys
        reads = self._redis.pipeline(transaction=False).exists("after:due").exists(REPAIRS).zrange(keys.pending, 0, -1)
        followers, repairs, ready = reads.execute()
        return bool(followers), bool(repairs), ready

    def _restart(self) -> None:
        self._scheduler = ScheduleScan(self.cluster.store, TERM, self._clock)
        self._followers = Followers(self.cluster.store, "manager-1")
        self._repairer = Repairer(self.cluster.store)

    def back_up(self) -> None:
        self._backup_at = from_seconds(self.cluster.clock.time())
        mishaps.back_up(self._redis)

    def restore(self) -> None:
        """Go back to the backup. The commands that were running then have lost their agent."""
        mishaps.restore(self._redis)
        mishaps.drop_backup(self._redis)
        hold = {"since": from_seconds(self.cluster.clock.time()), "backupAt": self._backup_at}
        self._redis.hset(self.cluster.keys.restore_hold, mapping=hold)
        self._doubt(self.cluster.store, ANN)
        assert HoldControl(self.cluster.store).resume() is Answer.OK
        self._restart()
        for task_id in self.cluster.tasks(Status.RUNNING):
            self.lose_agent(task_id)

    # Machines.

    def command(self, task_id: str) -> Command:
        task = self.cluster.task(task_id)
        env = task.spec.env
        return Command(
            task_id=task_id,
            workflow=task.workflow,
            name=task.spec.content.split()[0].removeprefix("./"),
            day=env.get("PARAM_DAY") or env.get("PARAM_HOUR") or env.get("PARAM_MONTH", ""),
            region=env.get("PARAM_REGION", ""),
            scheduled_at=env.get("TASK_SCHEDULED_AT", ""),
        )

    def begin(self, task_id: str) -> int:
        """Returns the number of the attempt, or 0 if the task has to wait for its turn."""
        attempt = self.cluster.begin(task_id, SERVER)
        return attempt.attempt if attempt else 0

    def succeed(self, task_id: str, attempt: int, value: str | None = None) -> None:
        self.cluster.backend.ends(Attempt(task_id, attempt, SERVER, BOOT), returning(value))

    def fail(self, task_id: str, attempt: int) -> None:
        self.cluster.backend.ends(Attempt(task_id, attempt, SERVER, BOOT), exit_result(1))

    def stop(self, task_id: str, attempt: int, reason: str) -> None:
        """Report that the agent has ended the command, for example after a cancel."""
        status = Status.CANCELLED if reason == "CANCELLED" else Status.FAILED
        result = Result(status, Reason(reason), None, "it was stopped")
        self.cluster.backend.ends(Attempt(task_id, attempt, SERVER, BOOT), result)

    def lose_agent(self, task_id: str) -> None:
        """The machine reboots during the command. The other commands go on, as if they had other machines."""
        leases = self.cluster.backend.leases
        leases.release(SERVER, BOOT)
        assert leases.take(SERVER, NEXT_BOOT, 60, {"before": BOOT, "ended": json.dumps({BOOT: "reboot"})})
        ((answer, _),) = self.cluster.store.requeue([self.cluster.task(task_id)], Reason.AGENT_LOST, "leader", 1)
        assert answer is Answer.OK
        leases.release(SERVER, NEXT_BOOT)
        self.cluster.backend.agent()

    # Definitions.

    def put_job(self, job: Document) -> str:
        try:
            assert self.cluster.jobs.put_job(job["jobId"], Job.of(job), ROOT, admin=True).answer.done
        except Rejected as error:
            return str(error)
        return ""

    def put_schedule(self, schedule_id: str, schedule: Document) -> str:
        try:
            assert self._service.put_schedule(schedule_id, Schedule.of(schedule), ANN).answer.done
        except Rejected as error:
            return str(error)
        return ""

    def remove_job(self, job_id: str) -> None:
        assert self.cluster.jobs.delete_job(job_id, ROOT, admin=True) is Answer.OK

    def is_cancelled(self, task_id: str) -> bool:
        task = self.cluster.store.get(task_id)
        return task is not None and task.status == "CANCELLED"

    def remove_schedule(self, schedule_id: str) -> None:
        assert self._service.delete_schedule(schedule_id, ANN) is Answer.OK

    def pause_schedule(self, schedule_id: str) -> None:
        self._service.pause_schedule(schedule_id, ANN)

    def resume_schedule(self, schedule_id: str) -> None:
        self._service.resume_schedule(schedule_id, ANN)

    def pause_job(self, job_id: str, start: int = 0, end: int = 0) -> str:
        """Returns the id of the pause. Without times, it begins now and lasts until it is resumed."""
        starts_at, ends_at = (from_seconds(time) if time else None for time in (start, end))
        return self._pauses.pause_jobs([job_id], "the bank is down", ANN, starts_at, ends_at)["pauseId"]

    def resume_job(self, job_id: str, pause_id: str = "") -> None:
        self._pauses.resume_jobs([job_id], pause_id, ANN)

    # Starts.

    def run(self, job_id: str, params: Document, run_id: str, again: bool = False, followers: bool = True) -> str:
        """Release 0.25.0 has no option `followers`."""
        options: Document = {} if followers else {"followers": False}

        def start() -> None:
            started = self._jobs.run_job(job_id, params, ANN, run_id=run_id, **options)
            assert started["answer"] is Answer.OK, started

        return self._start(start, again)

    def run_in_a_race(self, job_id: str, params: Document, run_id: str, after_scripts: int) -> None:
        """Start a run between two scripts of the services."""
        mishaps.interleave(self._redis, self.let_services_work, lambda: self.run(job_id, params, run_id), after_scripts)

    def run_now(self, schedule_id: str) -> str:
        return self._start(lambda: self._service.run_schedule(schedule_id, ANN), again=False)

    def retry(self, run_id: str, again: bool = False) -> str:
        return self._start(lambda: self.cluster.retry(run_id), again)

    def _start(self, start: Callable[[], object], again: bool) -> str:
        try:
            start()
        except AlreadyDone as refusal:
            obstacle = obstacle_of(refusal)
            if not again:
                return obstacle.state
            self._work.allow_again(obstacle.job_id, obstacle.work_id, ANN)
            return self._start(start, again=False)
        return ""

    def submit(self, workflow_id: str, workflow: Document) -> None:
        self._service.submit_workflow(workflow_id, Workflow.of(workflow), ANN)

    def run_named(self, name: str) -> str:
        """Return the id of a workflow's run like pay#4."""
        job_id, number = name.split("#")
        return dict(self._jobs.job_run(job_id, int(number)) or {})["workflowId"]

    def cancel(self, run_id: str) -> None:
        self.cluster.cancel(run_id)

    def backfill(self, schedule_id: str, first: int, last: int) -> list[str]:
        """Returns the ids of the runs that it has promised."""
        since, until = (from_seconds(time)[:19] + "Z" for time in (first, last))
        answer = self._service.backfill_schedule(schedule_id, since, until, ANN).document or {}
        return [*answer.get("taskIds", ()), *answer.get("workflowIds", ())]

    def repair(self, job_ids: Sequence[str], also: Sequence[str]) -> list[str]:
        """Start all that the plan shows. Returns that work, as `JOB WORK_ID`."""
        planned = self._repairs.plan_repair(job_ids, choose=also)["runs"]
        if planned:
            self._repairs.start_repair([work["key"] for work in planned], False, ANN)
        return [f"{work['jobId']} {work['workId']}" for work in planned]

    def left_out_by_repair(self, also: Sequence[str]) -> list[str]:
        plan = self._repairs.plan_repair(choose=also)
        return [f"{work['jobId']} {work['params']}: {work['reason']['text']}" for work in plan["leftOut"]]

    def unfinished_runs(self) -> list[str]:
        return [self.cluster.task(task_id).workflow or task_id for task_id in self.cluster.unfinished()]

    def is_idle(self) -> bool:
        store = self.cluster.store
        has_waiting_times = any(stored and stored.due.state.waiting for stored in store.schedules(store.schedule_ids()))
        return not (has_waiting_times or self._redis.exists(REPAIRS) or self.cluster.unfinished())

    def close(self, job_id: str, work_id: str) -> bool:
        """Returns whether the work was closed."""
        try:
            return bool(StoreClosing.on(self._service).close_work(job_id, [work_id], "paid at the bank", ANN)["closed"])
        except Rejected:
            return False

    # What dts shows.

    def open_work(self) -> list[Document]:
        rows = self._work.open_work(per_job=1000, all_reasons=True)["jobs"]
        return [dict(work) for row in rows for work in row["work"]]

    def day_work(self, job_id: str, day: str) -> list[Document]:
        return [dict(work) for work in self._days.day_work(job_id, day)]

    def check_store(self) -> None:
        assert not (violations := self.cluster.violations()), violations[0]
        assert_consistent(self._redis, self.cluster.keys)
