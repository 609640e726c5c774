"""The history checker finds a family whose guards have failed."""

import pytest
from redis import Redis

from dts_tools.lab.until import until
from tests.stage5.automation.descendants.families import Families
from tests.stage5.automation.jobs.flows.stepped import BOB
from tests.support.store_clock import next_millisecond

pytestmark = pytest.mark.long


def test_a_child_of_a_cancelled_attempt_is_found(redis: Redis) -> None:
    families = Families(redis)
    families.chain("root")
    families.store.cancel(["root"], BOB)
    next_millisecond(redis)
    redis.hdel("task:root", "cancelRequested")
    families.add("root", "late")

    assert until(families.violations) == ["I43 root has submitted it outside of its attempt, or after a cancel"]


def test_a_descendant_that_a_cancel_has_missed_is_found_but_not_a_retried_one(redis: Redis) -> None:
    families = Families(redis)
    families.chain("root", "middle")
    families.add("middle", "missed")
    redis.delete("descendants:open")
    families.add("middle", "retried")
    families.store.cancel(["root"], BOB)
    families.store.retry(["retried"], BOB)
    next_millisecond(redis)
    families.start("retried")
    families.start("missed")

    assert families.violations() == ["I44 it was assigned after the cancel of root"]


def test_a_family_over_its_budget_is_found(redis: Redis) -> None:
    families = Families(redis)
    families.chain("root", "a", "b")
    redis.hset("task:root", "taskLimit", 2)

    assert until(families.violations) == ["I38 its family has 3 tasks, and its limit is 2"]
