"""A workflow as people write it: what is refused, and what to write instead."""

from typing import Any

import pytest

from common.domain.errors import InvalidTask, InvalidWorkflow
from common.domain.task import Submission
from common.features.workflows.expansion import expand_tasks
from common.features.workflows.workflow import Workflow

A, B = {"content": "a"}, {"content": "b", "needs": ["a"]}


@pytest.mark.parametrize(
    ("tasks", "hint"),
    [
        ({}, "1 to 1,000 tasks"),
        ({f"t{number}": A for number in range(1001)}, "there are 1,001"),
        ({"load": A, "b": {"content": "b", "needs": ["lod"]}}, "no task 'lod' in this workflow; did you mean 'load'?"),
        ({"a": {"content": "a", "needs": ["a"]}}, "wait for each other for ever: a needs a"),
        ({"a": {"content": "a", "needs": ["b"]}, "b": B}, "wait for each other for ever"),
        ({"a": A, "b": {**B, "needs": ["a", "a"]}}, "names a task more than once"),
        ({"a": {"content": "a", "when": "failure"}}, "`failure` requires `needs`"),
        ({"a": {"content": "a", "when": "sometimes"}}, "'success', 'failure' or 'always'"),
        ({"a": {"content": "a", "retrys": 1}}, "did you mean 'retries'?"),
        ({"a": {"content": "a", "taskId": "x"}}, "a.taskId: the id of a task is made of"),
        ({"a.b": A}, "can't be the name of a task"),
        ({"": A}, "can't be the name of a task"),
        ({"a": None}, "a"),
        ([A], "valid dictionary"),
        (None, "tasks"),
    ],
)
def test_what_is_no_workflow_is_refused_with_a_hint(tasks: Any, hint: str) -> None:
    with pytest.raises(InvalidWorkflow) as refused:
        Workflow.of({"tasks": tasks})
    assert hint in str(refused.value)


def test_a_task_names_at_most_100_others() -> None:
    tasks = {f"t{number}": A for number in range(101)}
    with pytest.raises(InvalidWorkflow, match="names 101 tasks; at most 100"):
        Workflow.of({"tasks": {**tasks, "b": {"content": "b", "needs": list(tasks)}}})
    with pytest.raises(InvalidTask, match="names 101 tasks; at most 100"):
        Submission.of(content="b", needs=list(tasks))


@pytest.mark.parametrize("text", ["", "[]", "null", '{"tasks": {"a": {"content": "a"}}', b"\xff", '{"task": {}}'])
def test_what_can_not_be_read_is_refused(text: str | bytes) -> None:
    with pytest.raises(InvalidWorkflow):
        Workflow.parse(text)


def test_a_workflow_can_be_written_as_programs_write_it() -> None:
    read = Workflow.parse('{"workflowId": null, "tasks": {"a": {"content": "a", "retries": 2.0, "needs": null}}}')
    assert read.tasks["a"].retries == 2
    assert read.digest() == Workflow.of({"tasks": {"a": {"content": "a", "retries": 2}}}).digest()


def test_tasks_come_after_those_that_they_need() -> None:
    members = list(expand_tasks(Workflow.of({"tasks": {"b": B, "a": A}}), "w"))
    assert [(one.task_id, one.needs, one.name, one.tags) for one in members] == [
        ("w.a", [], "a", {"workflow": "w"}),
        ("w.b", ["w.a"], "b", {"workflow": "w"}),
    ]


def test_digests_of_tasks_without_needs_are_as_before() -> None:
    assert Submission.of(content="true").digest() == "bd03c83eaf02103f4ec0704e"
    (member,) = expand_tasks(Workflow.of({"tasks": {"a": {"content": "true"}}}), "w")
    assert member.digest() == "5785b53207a884efe5983b14"
