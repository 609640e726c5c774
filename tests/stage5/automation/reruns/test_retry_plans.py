"""The plan of a retry names the steps that then run."""

from typing import Any

import pytest
from click.testing import CliRunner
from redis import Redis

from dts_tools.cli.root import root
from tests.stage5.automation.reruns.conftest import Pipelines
from tests.stage5.automation.reruns.releases import WITH_ROLLBACK

CLUSTER: dict[str, dict[str, Any]] = {
    "up": {},
    "verify": {"needs": ["up"]},
    "down": {"when": "always", "undoes": "up", "needs": ["verify"]},
}


def plan(office: Pipelines, path: str) -> Any:
    return office.do("ann", "POST", f"{path}/retry/plan")


@pytest.mark.parametrize(("steps", "repeats"), [(WITH_ROLLBACK, ["deploy"]), (CLUSTER, ["up"]), ({"verify": {}}, [])])
def test_the_plan_changes_nothing_and_the_retry_runs_its_steps(
    office: Pipelines, redis: Redis, steps: dict[str, Any], repeats: list[str]
) -> None:
    run = office.ended(steps, "verify")
    tasks = [redis.hgetall(f"task:{run}.{name}") for name in steps]
    planned = plan(office, f"workflows/{run}")
    assert planned == plan(office, f"tasks/{run}.verify")
    assert planned["repeats"] == repeats
    assert [redis.hgetall(f"task:{run}.{name}") for name in steps] == tasks
    office.post("ann", f"workflows/{run}/retry")
    assert sorted(office.play(run)) == sorted(planned["runs"])


def test_the_plan_follows_a_step_into_its_child_run(office: Pipelines) -> None:
    office.flow("inner", WITH_ROLLBACK)
    run = office.ended({"ship": {"job": "inner"}})
    office.play(office.runs_of("inner")[0], "verify")
    planned = plan(office, f"workflows/{run}")
    assert (planned["runs"], planned["repeats"]) == (["ship/deploy", "ship/verify"], ["ship/deploy"])


def test_the_command_names_the_steps_that_it_repeats(office: Pipelines) -> None:
    run = office.ended(WITH_ROLLBACK, "verify")
    environment = {"DTS_API_URL": office.api.serve(), "DTS_API_TOKEN": office.secrets["ann"]}
    result = CliRunner().invoke(root, ["retry", run], env=environment)
    assert "run again after a rollback or clean-up: deploy." in result.stderr


def test_a_retry_that_would_be_refused_has_no_button(office: Pipelines) -> None:
    new = office.again(office.ended(WITH_ROLLBACK), "verify")
    office.play(new, "verify")
    assert "a retry can't repeat it" in plan(office, f"workflows/{new}")["refusal"]
    page = office.browser("ann").get(f"/workflows/{new}").text
    assert 'id="retry' not in page.replace('id="retry-notes"', "")
    assert "A retry is not possible" in page
    assert f'href="/workflows/{new}/rerun?from=verify&amp;from=deploy"' in page


def test_a_step_keeps_its_earlier_attempt_until_it_starts_again(office: Pipelines) -> None:
    run = office.ended(WITH_ROLLBACK, "verify")
    office.post("ann", f"workflows/{run}/retry")
    office.play(run)
    earlier = {task["name"]: task.get("earlierStatus") for task in office.get(f"workflows/{run}")["tasks"]}
    assert earlier == {"build": None, "deploy": None, "verify": None, "rollback": "SUCCESS"}
