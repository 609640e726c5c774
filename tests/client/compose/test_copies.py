"""`after` and `options` return copies. Programs that expect a change get a warning, and right ones get none."""

import asyncio
import json
import linecache
import pickle
import warnings
from collections.abc import Callable, Iterator
from copy import deepcopy
from functools import reduce
from typing import Any

import pytest

from dts_client import Client, mistakes, submittable
from dts_client.errors import InvalidTask, MistakeWarning
from dts_client.fields import workflow_document
from dts_client.testing import LocalTasks
from tests.client.compose.shop import numbers, pair, scale

pytestmark = pytest.mark.filterwarnings("error")


@pytest.fixture(autouse=True)
def local(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    monkeypatch.setattr(mistakes, "_warned", set())
    with LocalTasks():
        yield


def tasks_of(step: object) -> Any:
    return workflow_document({"tasks": step})["tasks"]


def warning_of(send: Callable[[], object]) -> tuple[str, str]:
    """Return the text of the only warning, and the line that it points at."""
    with pytest.warns(MistakeWarning) as caught:
        send()
    (warning,) = caught
    return str(warning.message), linecache.getline(warning.filename, warning.lineno).strip()


@pytest.mark.parametrize(
    "send",
    [
        lambda step: step.submit(),
        lambda step: asyncio.run(step.asubmit()),
        lambda step: Client().submit_workflow(step),
        lambda step: Client().put_job("bill", workflow=step),
        lambda step: Client().apply_schedule("bill", every="1h", workflow=step),
    ],
    ids=["submit", "asubmit", "submit_workflow", "job", "schedule"],
)
def test_a_step_that_is_changed_after_its_use_runs_twice_with_a_warning(send: Callable[[Any], object]) -> None:
    bill = scale.step(1)
    mail = pair.step(1, 2).after(bill)
    bill = bill.after(numbers.step(1))
    end = pair.step(3, 4).after(bill, mail)
    text, line = warning_of(lambda: send(end))
    assert "shop:scale runs twice" in text
    assert f"Move `{line}` above the lines that pass `bill` on" in text
    assert line == "bill = bill.after(numbers.step(1))"
    assert list(tasks_of(end)) == ["numbers", "scale", "scale-2", "pair", "pair-2"]


def test_a_chain_on_a_map_whose_result_is_used_is_named_as_a_whole() -> None:
    steps = {"all": scale.map([1])}
    slow = steps["all"].options(at_once=1).after(numbers.step(1))
    text, _ = warning_of(pair.step(steps["all"], slow).submit)
    assert "runs twice" in text
    assert "`steps['all'] = steps['all'].options(at_once=1).after(numbers.step(1))`" in text


def test_after_on_a_line_of_its_own_changes_nothing_and_gets_a_warning() -> None:
    backup = numbers.step(1)
    drop = scale.step(1)
    drop.after(backup)
    text, line = warning_of(drop.submit)
    assert "shop:scale runs without this .after()" in text
    assert "Write `drop = drop.after(backup)`" in text
    assert line == "drop.after(backup)"
    assert list(tasks_of(drop)) == ["scale"]


def test_a_discarded_chain_gets_one_warning_also_if_a_later_copy_is_submitted() -> None:
    drop = scale.step(1)
    drop.options(retries=1).after(numbers.step(1))
    drop = drop.options(priority=1)
    text, _ = warning_of(drop.submit)
    assert "runs without this .options() and .after()" in text
    assert "`drop = drop.options(retries=1).after(numbers.step(1))`" in text


def test_a_loop_that_changes_nothing_is_told_to_build_a_new_list() -> None:
    backup = numbers.step(1)
    drops = [scale.step(1), scale.step(2)]
    advice = "Replace the loop with `drops = [drop.after(backup) for drop in drops]`"
    for drop in drops:
        drop = drop.after(backup)  # noqa: PLW2901
    assert advice in warning_of(lambda: tasks_of(pair.step(*drops)))[0]
    drops = [scale.step(1), scale.step(2)]
    for drop in drops:
        drop.after(backup)
    assert advice in warning_of(lambda: tasks_of(pair.step(*drops)))[0]


def test_the_new_list_has_the_order_and_gets_no_warning() -> None:
    backup = numbers.step(1)
    drops = [scale.step(1), scale.step(2)]
    drops = [drop.after(backup) for drop in drops]
    tasks = tasks_of(pair.step(*drops))
    assert tasks["scale"]["needs"] == tasks["scale-2"]["needs"] == ["numbers"]


def test_a_loop_that_does_more_is_not_told_to_assign_its_variable() -> None:
    drops = [scale.step(1), scale.step(2)]
    for number, drop in enumerate(drops):
        drop.options(priority=number)
    text, _ = warning_of(pair.step(*drops).submit)
    assert "Put the result of `drop.options(priority=number)` in place of the original" in text


def test_a_function_is_not_told_to_assign_its_parameter() -> None:
    def protect(step: Any) -> None:
        step = step.after(numbers.step(1))

    drop = scale.step(1)
    protect(drop)
    assert "in the list or the caller that it comes from" in warning_of(drop.submit)[0]


def test_a_later_step_that_nothing_keeps_gets_a_warning() -> None:
    backup = numbers.step(1)
    scale.step(1).after(backup)
    assert "shop:scale will not run" in warning_of(backup.submit)[0]


def test_options_of_a_function_on_a_line_of_their_own_get_a_warning() -> None:
    def configure() -> None:
        scale.options(retries=3)

    text, line = warning_of(configure)
    assert "Write scale.options(...).submit(...)" in text
    assert line == "scale.options(retries=3)"
    scale.options(retries=3).submit(1)


def test_a_function_in_undoes_is_named() -> None:
    function: Any = numbers
    with pytest.raises(InvalidTask, match="undoes takes steps, not the function numbers"):
        scale.step(1).options(when="failure", undoes=[function])


def test_a_template_can_run_before_its_copy_runs_in_another_workflow() -> None:
    normal = scale.step(1)
    urgent = normal.options(priority=9)
    assert normal.submit().get() == 2
    assert urgent.submit().get() == 2


def test_a_variant_that_the_program_has_not_chosen_gets_no_warning() -> None:
    def choose(*, is_urgent: bool) -> Any:
        normal = scale.step(1)
        urgent = normal.options(priority=9)
        return urgent if is_urgent else normal

    assert pair.step(choose(is_urgent=False), choose(is_urgent=True)).submit().get() == [2, 2]


def test_a_loop_may_keep_its_copies_for_later() -> None:
    steps = [scale.step(1), scale.step(2)]
    urgent = []
    for step in steps:
        step = step.options(priority=9)  # noqa: PLW2901
        urgent.append(step)
    assert pair.step(*steps).submit().get() == [2, 4]
    assert pair.step(*urgent).submit().get() == [2, 4]


def test_copies_that_a_builtin_collects_are_not_thrown_away() -> None:
    copies: list[Any] = []
    copies.extend(map(scale.step(1).after, [numbers.step(1), numbers.step(2)]))
    assert pair.step(*copies).submit().get() == [2, 2]


def test_a_variant_of_a_function_may_stay_unused() -> None:
    _urgent = scale.options(priority=9)
    assert scale.submit(1).get() == 2


def test_discarded_options_of_a_single_task_get_a_warning() -> None:
    step = scale.step(1)
    step.options(retries=9)
    assert "`step = step.options(retries=9)`" in warning_of(lambda: Client().put_job("a", task=step))[0]


def test_a_program_without_a_source_file_gets_the_general_line() -> None:
    program = "drop = scale.step(1)\ndrop.after(numbers.step(1))\ndrop.submit()"
    text, _ = warning_of(lambda: exec(program, {"scale": scale, "numbers": numbers}))
    assert "`step = step.after(...)`" in text


def test_chains_maps_and_steps_that_are_finished_before_their_use_get_no_warning() -> None:
    listed = numbers.step(2)
    listed = listed.options(retries=1)
    scaled = scale.map(listed).options(at_once=1).after(listed)
    assert pair.step(scaled, scale.map([5])).submit().get() == [[0, 2], [10]]


def test_a_template_gets_no_warning_if_only_its_copies_run() -> None:
    template = scale.step(1)
    for _ in range(2):
        copies = [template.options(priority=number) for number in range(3)]
        assert pair.step(copies[0], copies[1]).submit().get() == [2, 2]


def test_a_template_can_run_after_its_copy_has_run_in_another_workflow() -> None:
    template = scale.step(1)
    assert template.options(priority=1).submit().get() == 2
    assert template.submit().get() == template.submit().get() == 2


def test_a_call_that_runs_twice_on_purpose_is_written_as_two_steps() -> None:
    assert pair.step(scale.step(1), scale.step(1).after(numbers.step(1))).submit().get() == [2, 2]


@pytest.mark.parametrize("clone", [deepcopy, lambda step: pickle.loads(pickle.dumps(step))])
def test_a_clone_of_a_workflow_is_as_right_or_wrong_as_the_workflow(clone: Callable[[Any], Any]) -> None:
    dumps = submittable(json.dumps)
    first = dumps.step(1)
    changed = first.options(retries=1)
    wrong = clone(dumps.step([first, changed]))
    assert clone(dumps.step(changed)).submit().get() == '"1"'
    assert "runs twice" in warning_of(wrong.submit)[0]


@pytest.mark.long
def test_a_thousand_steps_get_no_warning_or_one_for_each_line() -> None:
    chain = reduce(lambda last, _: scale.step(1).options(retries=1).after(last), range(999), scale.step(1))
    assert len(tasks_of(chain)) == 1000
    steps = [scale.step(number) for number in range(999)]
    for step in steps:
        step.options(retries=1)
    with warnings.catch_warnings(record=True, action="always") as caught:
        tasks_of(numbers.step(1).after(*steps))
    assert len(caught) == 1
