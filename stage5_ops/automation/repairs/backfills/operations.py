"""The operations on backfills."""

from common.domain.errors import InvalidJob
from common.domain.rights import Role
from common.features.audit import entry
from common.features.audit.recording import Audited, followers_option
from common.features.operations.declarations import From, Operations, changes, reads
from common.features.schedules.backfill_times import times_to_fill
from common.features.schedules.operations import PATH as SCHEDULE_PATH
from common.features.schedules.stage5 import stored_calendars
from common.text.phrases import phrase
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.open_work.owed.expected import ExpectedWork
from stage5_ops.automation.repairs.backfills.documents import BackfillPlan, JobBackfillPlan
from stage5_ops.automation.repairs.backfills.planning import BackfillPlanner
from stage5_ops.automation.repairs.backfills.ranges import Range, work_in
from stage5_ops.automation.repairs.backfills.schedules import ScheduleBackfill
from stage5_ops.automation.repairs.documents import Repair
from stage5_ops.automation.repairs.operations import repair_document, start_items
from stage5_ops.automation.repairs.store import AGAIN, Item, Pace, RepairStore, digest_of

PATH = "/api/v1/jobs/{jobId}/backfill"
MOST_AT_ONCE = 100
_STARTED = Audited(
    "job.backfill",
    lambda job_id, repair: [job_id] if repair else [],
    options=lambda call: [*([entry.AGAIN] if call["again"] else []), *followers_option(call)],
    details=lambda call: {entry.Detail.DAYS: call["days"]},
)


class StoreBackfills(Operations):
    """They return None if the job or schedule does not exist, and raise InvalidJob for a range that is refused."""

    @reads(Role.OPERATOR, f"POST {PATH}/plan", project=From.NAME)
    def plan_job_backfill(
        self, job_id: str, days: str, again: bool = False, followers: bool = True
    ) -> JobBackfillPlan | None:
        """Show what a backfill of a job's days would run and leave out. Nothing is changed."""
        found = self._plan(job_id, days, again=again, followers=followers)
        return found[0] if found else None

    @changes(_STARTED, Role.OPERATOR, f"POST {PATH}", project=From.NAME)
    def backfill_job(  # noqa: PLR0917 - the arguments of a call
        self,
        job_id: str,
        days: str,
        plan_id: str,
        by: str,
        again: bool = False,
        followers: bool = True,
        at_once: int = 0,
    ) -> Repair | None:
        """Start the runs that a plan has shown, as a repair. Repeating the request runs nothing twice."""
        if not 0 <= at_once <= MOST_AT_ONCE:
            raise InvalidJob(phrase("backfills.at-once", "atOnce: give a number from 1 to {}", MOST_AT_ONCE))
        same = RepairStore(self._store).running_with(plan_id)
        if same and same.item(0).job_id == job_id:
            return repair_document(self._store, same)
        found = self._plan(job_id, days, again=again, followers=followers)
        if not found:
            return None
        plan, items = found
        if not items or plan["planId"] != plan_id:
            english = "nothing was started, because the plan for these days has changed; show it again"
            raise InvalidJob(phrase("backfills.changed", english))
        return repair_document(self._store, start_items(self._store, items, Pace(at_once=at_once), by))

    @reads(Role.OPERATOR, f"POST {SCHEDULE_PATH}/backfill/plan", project=From.NAME)
    def plan_backfill(self, schedule_id: str, first: str, last: str) -> BackfillPlan | None:
        """Show which times a backfill would run or skip. Nothing is changed."""
        (record,) = self._store.schedules([schedule_id])
        if record is None:
            return None
        period, missing = times_to_fill(self._store, record, first, last)
        return ScheduleBackfill(self._store, record, period, missing).document()

    def _plan(
        self, job_id: str, days: str, *, again: bool, followers: bool
    ) -> tuple[JobBackfillPlan, list[Item]] | None:
        span = Range.parse(days)
        if not JobStore(self._store).get(job_id):
            return None
        planner = BackfillPlanner(self._store, job_id, again=again)
        expected = ExpectedWork(planner.rule_of, stored_calendars(self._store.redis, self._store.keys))
        work = work_in(expected, planner.rule, span)
        plan = planner.plan(work.pieces, followers=followers)
        document = JobBackfillPlan(
            jobId=job_id,
            planId=digest_of(plan.items),
            runs=plan.runs,
            leftOut=plan.left_out,
            followers=list(dict.fromkeys(follower for run in plan.runs for follower in run["followers"])),
            repeats=sum(AGAIN in item.options for item in plan.items),
            once=planner.rule.mode == "once",
            daysWithoutWork=work.days_without_work,
        )
        return document, plan.items


OPERATIONS = [StoreBackfills]
