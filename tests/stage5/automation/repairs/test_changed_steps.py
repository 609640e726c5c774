"""Fix, apply, repair: that also works for a job that is a step of another."""

from typing import Any

import pytest

from tests.stage5.access.trust.office import KEY, MENDED, PLAIN, SHIP
from tests.stage5.automation.repairs.morning import DATED, Morning
from tests.stage5.automation.repairs.morning import morning as morning  # noqa: PLC0414

pytestmark = pytest.mark.long

STEP = {"job": "ship", "params": {"day": {"from": "day"}}, "needs": ["first"]}


def put_ship(morning: Morning, task: dict[str, Any], shape: str) -> None:
    shapes = {
        "task": {"task": task},
        "workflow": {"workflow": {"tasks": {"b": task}}},
        "half done": {"workflow": {"tasks": {"a": PLAIN, "b": task | {"needs": ["a"]}}}},
    }
    morning.put("root", "jobs/ship", params=DATED, **shapes[shape])


def fail_and_fix(morning: Morning, shape: str) -> None:
    put_ship(morning, SHIP, shape)
    morning.daily("night", workflow={"tasks": {"first": PLAIN, "ship": STEP}})
    morning.scan()
    morning.work()
    if shape == "half done":
        morning.work()
    assert morning.work(ok=False) == ["ship 2"]
    morning.step()
    put_ship(morning, MENDED, shape)


@pytest.mark.parametrize("shape", ["task", "workflow"])
def test_a_fixed_step_runs_in_its_newest_revision_with_its_secret(morning: Morning, shape: str) -> None:
    fail_and_fix(morning, shape)

    (shown,) = morning.plan()["runs"]
    assert shown["notes"] == ["It goes on from its failed steps in a new run, with the newest revision of ship."]
    repair = morning.repair()
    morning.step()
    morning.step()

    (task_id,) = morning.backend.ready()
    assert morning.backend.task(task_id).spec.content == "./mended"
    assert morning.given(task_id).secrets == KEY
    assert morning.rounds() == []
    assert morning.states(repair) == ["succeeded"]
    assert morning.get("open-work")["jobs"] == []


def test_a_half_done_child_run_that_would_lack_its_secret_is_left_out(morning: Morning) -> None:
    fail_and_fix(morning, "half done")

    plan = morning.plan()

    assert plan["runs"] == []
    assert "the job ship was changed, so a repair does not get the secret" in plan["leftOut"][0]["reason"]["text"]
