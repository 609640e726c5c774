"""`dts doctor` names the stored workflows whose steps get no results, and what is not trusted."""

from redis import Redis

from common.domain.schedules.schedule import Schedule
from common.domain.tracing import acting_as
from common.process.settings import Settings
from stage5_ops.automation.jobs.doctor import checks
from stage5_ops.automation.jobs.model import Job
from tests.stage5.automation.approvals.conftest import ANN, Store

STEPS = {"tasks": {"build": {"content": "make"}, "ship": {"job": "deploy", "needs": ["build"]}}}


def test_an_operators_workflows_are_named_until_an_admin_stores_them(redis: Redis) -> None:
    store = Store(redis)

    def put(*, admin: bool) -> dict[str, str]:
        with acting_as(admin=admin):
            store.jobs.put_job("weekly", Job.of({"params": {"day": {}}, "workflow": STEPS}), ANN, admin=admin)
            store.service.put_schedule("nightly", Schedule.of({"every": "1d", "workflow": STEPS}), ANN)
        return {one.name: one.seen for one in checks(store.store, Settings())}

    withheld = "its protected step ship gets no results of build"
    assert put(admin=False) == {
        "job weekly": withheld,
        "schedule nightly": withheld,
        "trust": "not stored by an admin: job weekly, schedule nightly",
    }
    assert put(admin=True) == {"trust": "all were stored by admins"}
