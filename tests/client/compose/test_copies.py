"""`after` and `options` return copies. Programs that expect a change are refused before anything runs."""

import asyncio
import json
import linecache
import pickle
import re
from collections.abc import Callable, Iterator
from copy import deepcopy
from functools import reduce
from pathlib import Path
from typing import Any

import pytest

from dts_client import Client, submittable
from dts_client.errors import InvalidTask
from dts_client.fields import workflow_document
from dts_client.testing import LocalTasks
from tests.client.compose.shop import numbers, pair, scale

pytestmark = pytest.mark.filterwarnings("error")


@pytest.fixture(autouse=True)
def local() -> Iterator[None]:
    with LocalTasks():
        yield


@submittable
def write(ledger: str, word: str) -> None:
    with Path(ledger).open("a") as file:
        print(word, file=file)


@pytest.fixture
def ledger(tmp_path: Path) -> Path:
    path = tmp_path / "ledger"
    path.touch()
    return path


def tasks_of(step: object) -> Any:
    return workflow_document({"tasks": step})["tasks"]


def refused_line(send: Callable[[], object]) -> str:
    """Return the line of this file that the refusal names."""
    with pytest.raises(InvalidTask, match="has returned a changed copy") as caught:
        send()
    found = re.search(r"in line (\d+) of (.+) has returned", str(caught.value))
    assert found
    return linecache.getline(found[2], int(found[1])).partition("#")[0].strip()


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
def test_a_step_that_is_changed_after_its_use_is_refused(send: Callable[[Any], object], ledger: Path) -> None:
    bill = write.step(str(ledger), "charge")
    mail = pair.step(1, 2).after(bill)
    bill = bill.after(numbers.step(1))
    end = pair.step(3, 4).after(bill, mail)
    assert refused_line(lambda: send(end)) == "bill = bill.after(numbers.step(1))"
    assert ledger.read_text() == ""


def test_a_table_is_dropped_only_after_its_backup(ledger: Path) -> None:
    backup = write.step(str(ledger), "backup")
    drop = write.step(str(ledger), "drop")
    drop.after(backup)
    assert refused_line(drop.submit) == "drop.after(backup)"
    assert ledger.read_text() == ""
    write.step(str(ledger), "drop").after(backup).submit().get()
    assert ledger.read_text().split() == ["backup", "drop"]


def test_a_discarded_change_is_refused_also_if_a_later_copy_is_submitted() -> None:
    drop = scale.step(1)
    drop.options(retries=1).after(numbers.step(1))
    drop = drop.options(priority=1)
    assert refused_line(drop.submit) == "drop.options(retries=1).after(numbers.step(1))"


def test_a_map_and_its_copy_are_not_both_run() -> None:
    scaled = scale.map([1])
    slow = scaled.options(at_once=1)
    assert refused_line(pair.step(scaled, slow).submit) == "slow = scaled.options(at_once=1)"


def test_a_loop_that_changes_nothing_is_refused() -> None:
    backup = numbers.step(1)
    drops = [scale.step(1), scale.step(2)]
    for drop in drops:
        drop = drop.after(backup)  # noqa: PLW2901
    assert refused_line(pair.step(*drops).submit) == "drop = drop.after(backup)"


def test_a_new_list_has_the_order() -> None:
    backup = numbers.step(1)
    drops = [scale.step(1), scale.step(2)]
    drops = [drop.after(backup) for drop in drops]
    tasks = tasks_of(pair.step(*drops))
    assert tasks["scale"]["needs"] == tasks["scale-2"]["needs"] == ["numbers"]


def test_a_function_that_assigns_its_parameter_is_refused() -> None:
    def protect(step: Any) -> None:
        step = step.after(numbers.step(1))

    drop = scale.step(1)
    protect(drop)
    assert refused_line(drop.submit) == "step = step.after(numbers.step(1))"


def test_a_later_step_that_nothing_keeps_is_refused() -> None:
    backup = numbers.step(1)
    scale.step(1).after(backup)
    with pytest.raises(InvalidTask, match="shop:scale would not run"):
        backup.submit()


def test_options_of_a_function_on_a_line_of_their_own_are_refused() -> None:
    with pytest.raises(InvalidTask, match=r"Write scale\.options\(\.\.\.\)\.submit"):
        scale.options(retries=3)
    assert scale.options(retries=3).submit(1).get() == 2


def test_a_function_in_undoes_is_named() -> None:
    function: Any = numbers
    with pytest.raises(InvalidTask, match="undoes takes steps, not the function numbers"):
        scale.step(1).options(when="failure", undoes=[function])


def test_copies_that_a_builtin_collects_are_not_thrown_away() -> None:
    copies: list[Any] = []
    copies.extend(map(scale.step(1).after, [numbers.step(1), numbers.step(2)]))
    assert pair.step(*copies).submit().get() == [2, 2]


def test_a_variant_of_a_function_may_stay_unused() -> None:
    _urgent = scale.options(priority=9)
    assert scale.submit(1).get() == 2


def test_discarded_options_of_a_single_task_are_refused() -> None:
    step = scale.step(1)
    step.options(retries=9)
    assert refused_line(lambda: Client().put_job("a", task=step)) == "step.options(retries=9)"


def test_chains_maps_and_steps_that_are_finished_before_their_use_run() -> None:
    listed = numbers.step(2)
    listed = listed.options(retries=1)
    scaled = scale.map(listed).options(at_once=1).after(listed)
    assert pair.step(scaled, scale.map([5])).submit().get() == [[0, 2], [10]]


def test_each_copy_of_a_template_runs(ledger: Path) -> None:
    template = write.step(str(ledger), "copy")
    for _ in range(2):
        copies = [template.options(priority=number) for number in range(3)]
        pair.step(copies[0], copies[1]).submit().get()
    assert ledger.read_text().split() == ["copy"] * 4


def test_a_call_that_runs_twice_on_purpose_is_written_as_two_steps() -> None:
    assert pair.step(scale.step(1), scale.step(1).after(numbers.step(1))).submit().get() == [2, 2]


@pytest.mark.parametrize("clone", [deepcopy, lambda step: pickle.loads(pickle.dumps(step))])
def test_a_clone_of_a_workflow_is_as_right_or_wrong_as_the_workflow(clone: Callable[[Any], Any]) -> None:
    dumps = submittable(json.dumps)
    first = dumps.step(1)
    changed = first.options(retries=1)
    wrong = clone(dumps.step([first, changed]))
    assert clone(dumps.step(changed)).submit().get() == '"1"'
    assert refused_line(wrong.submit) == "changed = first.options(retries=1)"


@pytest.mark.long
def test_a_chain_can_have_a_thousand_copied_steps() -> None:
    chain = reduce(lambda last, _: scale.step(1).options(retries=1).after(last), range(999), scale.step(1))
    assert len(tasks_of(chain)) == 1000


@pytest.mark.parametrize("when", ["always", "failure"])
def test_a_clean_up_or_rollback_is_not_submitted_without_the_work(when: Any) -> None:
    set_up = numbers.step(1)
    work = scale.step(1).after(set_up)
    undo = pair.step(1, 2).options(when=when, undoes=[set_up])
    with pytest.raises(InvalidTask, match="shop:scale would not run"):
        undo.submit()
    assert sorted(tasks_of(work)) == ["numbers", "pair", "scale"]


def test_a_clean_up_is_not_submitted_without_one_of_two_calls_of_a_function() -> None:
    set_up = numbers.step(1)
    europe, america = (scale.step(number).after(set_up) for number in (1, 2))
    clean_up = pair.step(1, 2).after(europe).options(when="always", undoes=[set_up])
    with pytest.raises(InvalidTask, match="shop:scale would not run"):
        clean_up.submit()
    assert clean_up.after(america).submit().get() == [1, 2]
