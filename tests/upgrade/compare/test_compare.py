"""The comparison finds faults that a release really had, and nothing between equal versions."""

from pathlib import Path
from random import Random

import pytest

from tests.stage5.automation.jobs.random_runs.release_jobs import Shape
from tests.upgrade.compare.cases import all_cases
from tests.upgrade.compare.comparison import CHECKOUT, comparing
from tests.upgrade.compare.facts import Fact, find_differences
from tests.upgrade.compare.habits import habit_cases

pytestmark = pytest.mark.long


def _undoes_canary(shape: Shape) -> bool:
    return shape.staging == "canary" and shape.deploy == shape.undo == "each" and shape.undo_needs_all


@pytest.mark.needs("git history")
@pytest.mark.timeout(600)
def test_it_finds_the_results_that_a_release_has_made_wrong(tmp_path: Path) -> None:
    cases = dict(all_cases(60))
    shapes = (Shape.generate(Random(seed)) for seed in range(60))
    canary = next(seed for seed, shape in enumerate(shapes) if _undoes_canary(shape))
    with comparing("6337be6a", "d10ab42c", tmp_path) as comparison:

        def first(kind: str, title: str) -> str:
            differences = (comparison.differences(cases[name]) for name in cases if kind in name)
            return next(str(found[key].lines) for found in differences for key in found if title in key)

        assert "has begun" in first(f"release {canary} fails in staging", "staging failed) CANCELLED")
        assert first("schedule", "message -failed about a scheduled run")
        assert "rm: cannot remove" in first("output", "line +output, -output")
        assert "accepted" in first("command", "submit: answer")
        longer = comparison.differences([{"do": "wait", "minutes": 1}, *cases["output 1"]])["line +output, -output"]
        assert comparison.shrink("line +output, -output", longer).events == cases["output 1"][:2]


@pytest.mark.needs("git history")
@pytest.mark.timeout(300)
def test_it_shows_wrong_rollbacks_and_a_delayed_alarm_apart_from_wanted_changes(tmp_path: Path) -> None:
    cases = dict(all_cases(0))
    rollbacks = {
        "build deploy: needs deploy, a default, build fails": "needs deploy; value of build or default; build failed",
        "build test deploy: needs build deploy, no value, test fails": "needs build deploy; test failed",
        "build canary check deploy: needs canary deploy, no value, check fails": "needs canary deploy; check failed",
    }
    with comparing("d10ab42c", "6a3e963b", tmp_path) as comparison:
        for name, kind in rollbacks.items():
            (title,) = comparison.differences(cases[f"rollback after {name}"])
            assert f"+release.back ({kind}) PENDING" in title
            assert f"-release.back ({kind}) CANCELLED" in title

        delayed = "chat -the first message about a job alone"
        assert "payout#1" in str(comparison.differences(cases["burst of 1 flapping"])[delayed].lines)
        of_outage = [title for title in comparison.differences(cases["burst of an outage"]) if "chat" in title]
        assert of_outage
        assert all("in an outage" in title for title in of_outage)

        for facts in comparison.play(cases["rollback after build deploy: needs deploy, a value, deploy fails"]):
            (undone, _) = (fact for fact in facts[-1] if fact.topic == "ran")
            assert "from release#1.build" in undone.detail


@pytest.mark.needs("git history")
@pytest.mark.timeout(300)
def test_it_finds_the_habits_that_a_release_has_disturbed(tmp_path: Path) -> None:
    cases = dict(habit_cases())
    expected = {
        "night mended by a run": "+ repair: runs nightly#1",
        "report run after its schedule": "+ warning: repeats report#2",
        "month with an edited date": "- repair: runs closing#1",
        "step that needs 120 KB": "+ store: uses the feature archived-input",
        "machine rebuilt after 48 h": "+ labels: db1 {}",
        "key on a token": "- answer: accepted",
        "CSV as application/vnd.ms-excel": "客户,金额",
    }
    with comparing("6a3e963b", "25768985", tmp_path) as comparison:
        for name, line in expected.items():
            assert line in str([found.lines for found in comparison.differences(cases[name]).values()]), name


def test_the_checkout_does_not_differ_from_itself(tmp_path: Path) -> None:
    cases = dict(all_cases(2))
    with comparing(CHECKOUT, CHECKOUT, tmp_path) as comparison:
        for name in ("release with undoes 1", "schedule 1", "docs/rollouts.md 1", "output 1"):
            old, new = comparison.play(cases[name])
            assert {fact.topic for facts in old for fact in facts} >= {"answer", "ran", "status"}, name
            assert not find_differences(cases[name], old, new), name


def test_the_consequences_of_another_status_are_not_reported() -> None:
    old = [[Fact("warning", "overlap")], [Fact("status", "a#1 FAILED")], [Fact("message", "failed")]]
    new = [[], [Fact("status", "a#1 SUCCESS")], []]
    titles = list(find_differences([{"do": "work"}] * 3, old, new))
    assert titles == ["warning -overlap", "work: status +a SUCCESS, -a FAILED"]
