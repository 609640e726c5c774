"""Shares and lists in `atOnce`."""

from typing import Any

import pytest

from common.domain.errors import InvalidWorkflow
from common.features.upgrades.versions import STEPS, features_used
from common.features.workflows.step_spec import WorkflowTaskSpec
from tests.stage5.automation.jobs.rollouts.conftest import Rollout

pytestmark = pytest.mark.long


def widths(rollout: Rollout) -> list[int]:
    """Let all tasks succeed, and return how many started together."""
    found = []
    while names := rollout.takes():
        found.append(len(names))
        for name in names:
            rollout.ends(name)
    return found


@pytest.mark.parametrize(
    ("count", "at_once", "expected"),
    [
        (8, [1, "25%"], [1, 2, 2, 2, 1]),
        (3, "25%", [1, 1, 1]),
        (5, ["50%"], [2, 2, 1]),
        (7, [1, 2, "100%"], [1, 2, 4]),
        (5, [3, 1], [3, 1, 1]),
        (2, [1, 5, 9], [1, 1]),
    ],
)
def test_tasks_start_in_waves(rollout: Rollout, count: int, at_once: Any, expected: list[int]) -> None:
    rollout.of(count, atOnce=at_once)
    assert (widths(rollout), rollout.status) == (expected, "SUCCESS")


def test_a_wave_ends_as_a_whole_and_the_rest_go_on_one_by_one(rollout: Rollout) -> None:
    rollout.of(5, atOnce=[2, 2])
    rollout.takes()
    rollout.ends("s.1")
    assert rollout.takes() == []
    rollout.ends("s.0")
    assert rollout.takes() == ["s.2", "s.3"]
    rollout.ends("s.3", well=False)
    assert rollout.takes() == ["s.4"]


@pytest.mark.parametrize("stop_after", [None, 1, 3])
def test_a_failed_first_task_skips_the_rest_until_it_has_succeeded(rollout: Rollout, stop_after: int | None) -> None:
    rollout.of(3, atOnce=[1, 2], stopAfter=stop_after, retries=1, retryDelay=0)
    for _ in range(2):
        assert rollout.takes() == ["s.0"]
        rollout.ends("s.0", well=False)
    assert rollout.statuses() == "FAILED SKIPPED SKIPPED"
    rollout.is_refused("s.2")
    assert rollout.statuses() == "FAILED SKIPPED SKIPPED"
    rollout.retries("s.0")
    assert widths(rollout) == [1, 2]


def test_a_task_that_was_cancelled_before_its_wave_skips_the_later_ones(rollout: Rollout) -> None:
    rollout.of(5, atOnce=[1, 1, 3])
    rollout.store.cancel(["nightly.s.1"], "tester")
    assert widths(rollout) == [1]
    assert (rollout.statuses(), rollout.status) == ("SUCCESS CANCELLED SKIPPED SKIPPED SKIPPED", "CANCELLED")
    rollout.retries("s.1")
    assert widths(rollout) == [1, 3]


@pytest.mark.parametrize("at_once", [0, True, "two", "0%", "101%", "2.5%", "5%\n", [], [1, None], [[1]], [1] * 11])
def test_other_forms_are_refused(rollout: Rollout, at_once: Any) -> None:
    with pytest.raises(InvalidWorkflow, match="atOnce: write a number"):
        rollout.of(2, atOnce=at_once)


def test_each_form_keeps_earlier_stages_out() -> None:
    forms: list[Any] = [{"atOnce": 2}, {"atOnce": "5%"}, {"atOnce": [1, 2]}, {"onEach": {"reached": "s"}}]
    steps = [WorkflowTaskSpec.model_validate({"content": "x", "onEach": True, **form}) for form in forms]
    assert all(STEPS in features_used([], [step]) for step in steps)
