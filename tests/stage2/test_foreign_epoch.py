"""Redis has the epoch of another registry, which is larger than any of this one."""

from contextlib import closing

from common.clock import SystemClock
from common.registries.redis_lease import RedisLeaseRegistry
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_tools.doctor.roles import role_checks
from dts_tools.lab.until import until
from dts_tools.testing.stage import StageFactory
from tests.support.patience import SETTINGS


def test_log_and_doctor_print_a_cure_that_works(dts_stage: StageFactory) -> None:
    stage = dts_stage(2, agents=1, schedulers=1, settings=SETTINGS)
    stage.stop("scheduler-1")
    stage.redis.set("scheduler:epoch", 9 * 10**15)
    task = stage.submit("true")

    stage.start("scheduler-1")

    until(lambda: "is from another registry" in stage.log("scheduler-1"))
    with closing(RedisLeaseRegistry(stage.redis, Keys(), 60, SystemClock())) as registry:
        check = next(role_checks(TaskStore(stage.redis, Keys()), registry))
        assert check.verdict == "bad"
        assert check.advice in stage.log("scheduler-1")
        assert stage.task(task)["status"] == "PENDING"
        stage.redis.execute_command(*check.advice.partition("dts redis ")[2].split())
        stage.wait(task, "SUCCESS")
