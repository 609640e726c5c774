"""A payout for two regions, with a real scheduler and a clock that begins at noon on Monday, 1 March 2027."""

from typing import Any

from redis import Redis

from common.domain.result import exit_result
from common.features.schedules.schedule import Schedule
from common.text.timestamps import from_seconds
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.open_work.days.model import Day
from stage5_ops.automation.open_work.days.operations import StoreDays
from stage5_ops.automation.open_work.model import OpenWork
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.automation.open_work.restore import mark_unknown_days
from stage5_ops.automation.open_work.services import OwedWorkScan
from stage5_ops.automation.repairs.documents import RepairPlan
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from stage5_ops.hosting.backup.store.hold import HoldControl
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.jobs.random_runs.clock import HOUR
from tests.stage5.automation.jobs.random_runs.cluster import SERVER, TERM, Cluster

PARAMS = {"day": {"type": "date", "default": "today"}, "region": {"default": "eu"}}


class Payouts(Cluster):
    def __init__(self, redis: Redis) -> None:
        super().__init__(redis)
        self.clock.advance(12 * HOUR)
        self.manager = OwedWorkScan(self.store)
        self.paid: list[str] = []

    def define(self, **fields: Any) -> None:
        self.put_job({"jobId": "pay", "params": PARAMS, "task": {"content": "./pay"}, **fields})

    def schedule(self, region: str, cron: str = "0 23 * * *", params: Any = None, **fields: Any) -> None:
        document = {"job": "pay", "cron": cron, "params": {"region": region, **(params or {})}, **fields}
        self.service.put_schedule(region, Schedule.of(document), ANN)

    def pass_hours(self, hours: int) -> None:
        self.clock.advance(hours * HOUR)
        while not ScheduleScan(self.store, TERM, self.clock).step():
            pass

    def pay(self, exit_code: int = 0) -> None:
        for task_id in self.ready():
            env = self.task(task_id).spec.env
            self.paid += [] if exit_code else [f"{env['PARAM_REGION']} {env['PARAM_DAY'][5:]}"]
            self.backend.ends(self.backend.run(task_id, SERVER), exit_result(exit_code))

    def night(self, exit_code: int = 0) -> None:
        self.pass_hours(24)
        self.pay(exit_code)

    def open_work(self, *, all_reasons: bool = True) -> list[OpenWork]:
        self.manager.step()
        rows = StoreOpenWork.on(self.service).open_work(per_job=1000, all_reasons=all_reasons)["jobs"]
        return [work for row in rows for work in row["work"]]

    def listed(self) -> list[str]:
        return [f"{work['params']['region']} {work['days'][0][5:]} {work['reason']}" for work in self.open_work()]

    def cell(self, day: str) -> Day:
        return StoreDays.on(self.service).day_table(f"2027-{day}", "pay")["jobs"][0]["days"][-1]

    def plan(self, *choose: str) -> RepairPlan:
        self.manager.step()
        return StoreRepairs.on(self.service).plan_repair(choose=choose)

    def start_repair(self, *choose: str) -> None:
        StoreRepairs.on(self.service).start_repair([work["key"] for work in self.plan(*choose)["runs"]], False, ANN)

    def let_repairs_work(self) -> None:
        for _ in range(3):
            Repairer(self.store).step()
            self.pay()

    def restore(self, hours_later: int = 1) -> None:
        self.hold(hours_later)
        self.resume()

    def hold(self, hours_later: int) -> None:
        """The store is as it was at the backup, and knows nothing of what the lost server has done since."""
        backup_at = from_seconds(self.clock.time())
        self.clock.advance(hours_later * HOUR)
        self.redis.hset(
            self.keys.restore_hold, mapping={"since": from_seconds(self.clock.time()), "backupAt": backup_at}
        )
        self.clock.advance(1)

    def resume(self) -> None:
        mark_unknown_days(self.store, ANN)
        HoldControl(self.store).resume()
