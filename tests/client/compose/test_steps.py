"""The documents that functions and steps become, and the mistakes that are refused before anything is sent."""

import itertools
from collections.abc import Callable
from functools import partial, reduce
from typing import Any

import pytest

from common.domain.task_limits import MAX_CONTENT
from common.features.workflows.step_spec import MAX_ITEMS
from dts_client import arguments, param, submittable
from dts_client.errors import InvalidTask
from dts_client.fields import job_document, schedule_document, task_document, workflow_document
from tests.client.compose.shop import numbers, pair, scale


def tasks_of(step: object) -> Any:
    return workflow_document({"tasks": step})["tasks"]


def test_a_step_that_two_others_use_is_in_the_workflow_once() -> None:
    listed = numbers.step(3)
    tasks = tasks_of(pair.step(scale.map(listed, 5).options(at_once=2), scale.step(1).after(listed)))
    assert list(tasks) == ["numbers", "scale", "scale-2", "pair"]
    fan_out = {"forEach": {"task": "numbers"}, "params": {"number": {"from": "item"}}, "kwargs": {"factor": 5}}
    assert tasks["scale"].items() >= {**fan_out, "atOnce": 2, "retries": 3, "timeout": 60}.items()
    assert tasks["scale-2"]["needs"] == ["numbers"]
    assert tasks["pair"]["params"] == {"left": {"task": "scale"}, "right": {"task": "scale-2"}}


def test_a_chain_can_have_a_thousand_steps() -> None:
    assert len(tasks_of(reduce(lambda step, _: scale.step(step), range(1000), 1))) == 1000


def test_a_step_keeps_the_arguments_that_it_was_made_with() -> None:
    row = [1]
    step = pair.map([row], row)
    row.append(2)
    assert tasks_of(step)["pair"].items() >= {"forEach": [[1]], "kwargs": {"right": [1]}}.items()


def test_a_step_belongs_to_one_workflow_which_can_be_sent_again() -> None:
    listed = numbers.step(3)
    first, second = scale.map(listed), pair.step(listed, 1)
    assert tasks_of(first) == tasks_of(first)
    for use in (lambda: tasks_of(second), lambda: scale.map(listed), lambda: scale.step(1).after(listed)):
        with pytest.raises(InvalidTask, match="shop:numbers: this step is already in another workflow"):
            use()


@pytest.mark.parametrize("task", [scale.step(1), partial(scale, 1), {"content": scale, "args": [1]}], ids=range(3))
def test_schedules_jobs_and_workflows_get_the_options_of_the_decorator(task: object) -> None:
    documents = schedule_document({"task": task}), job_document({"task": task}), tasks_of({"task": task})
    for document in documents:
        assert document["task"].items() >= {"args": [1], "retries": 3, "retryDelay": 2, "timeout": 60}.items()


def test_the_options_of_the_caller_win_in_any_spelling() -> None:
    given = {"retryDelay": 9, "retries": 0, "timeout": 7, "start_at": "2030-01-01T00:00:00Z"}
    document = task_document({"content": scale.options(delay=5), **given})
    assert (document["retryDelay"], document["retries"], document["timeout"]) == (9, 0, 7)
    assert "delay" not in document


def test_the_limits_are_those_of_the_server() -> None:
    assert (arguments.MAX_BYTES, arguments.MAX_ITEMS) == (MAX_CONTENT, MAX_ITEMS)


MISTAKES: dict[str, Callable[[], object]] = {
    "scale: there is no option retrys. Did you mean retries": lambda: scale.options(retrys=1),
    "scale: there is no option at_once. Write .map(items).options(": lambda: scale.options(at_once=1),
    "scale: at_once and stop_after are for many tasks": lambda: scale.step(1).options(at_once=1),
    "scale: a step can't have the option taskId": lambda: tasks_of(scale.options(task_id="a").step(1)),
    "scale: missing a required argument: 'number'": lambda: schedule_document({"task": scale}),
    "scale: too many positional arguments": lambda: scale.map([1], 2, 3),
    "scale: args[0]: values are sent as JSON, which has no type range": lambda: scale.step(range(1)),
    "scale: items[1]: values are sent as JSON": lambda: scale.map([1, range(1)]),
    "scale: the arguments have 1,000,009 bytes": lambda: scale.step("é" * 500_000),
    "scale: `map` takes items in order, not a value of type str": lambda: scale.map("abc"),
    "scale: `map` accepts at most 10,000 items": lambda: scale.map(itertools.count()),
    "scale: `after` takes steps": lambda: scale.step(1).after(numbers),
    "as a whole argument": lambda: pair.step([[scale.step(1)]], 2),
    "scale: the items of `map` can't be steps": lambda: scale.map([scale.step(1)]),
    "can have 1,000 elements together": lambda: pair.step([scale.step(1)] * 1001, 2),
    "scale: value_or takes a constant or a step": lambda: scale.step(1).value_or(param("n")),
    "scale> has no value yet": lambda: f"total: {scale.step(1).value}",
    "numbers> has no value yet": lambda: bool(numbers.step(1)),
    "builtins:len: results and items are passed by keyword": lambda: submittable(len).step(numbers.step(1)),
    "agents can't import": lambda: submittable(lambda: 1).step(),
    "scale: this step is a workflow, not one task": lambda: job_document({"task": scale.map([1])}),
    "scale is a function. Pass it as task=": lambda: job_document({"workflow": scale}),
    "scale: there is no parameter 'n'": lambda: tasks_of(scale.step(param("n"))),
    "no step uses the parameter 'n'": lambda: job_document({"params": {"n": {}}, "workflow": scale.step(1)}),
}


@pytest.mark.parametrize("message", MISTAKES)
def test_a_mistake_is_refused_at_once(message: str) -> None:
    with pytest.raises((InvalidTask, TypeError)) as refused:
        MISTAKES[message]()
    assert message in str(refused.value)
