"""The shortcuts by which tasks and results are converted leave out no field, also none that is added later."""

from dataclasses import fields, replace
from typing import Any

import pytest
from pydantic.alias_generators import to_camel

from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import DEFAULTS, Submission, Task, TaskSpec
from common.store.codec import decode_task, encode_submission

STORED = {"taskId": "t", "status": "PENDING", "attempt": "0", "createdAt": "then", "updatedAt": "now"}
UNUSUAL: list[dict[str, Any]] = [
    {"name": "n", "content": ["a", "b"], "args": ["c"], "env": {"A": "1"}, "cwd": "/srv", "timeout": 1.5},
    {"type": "CALL", "kwargs": {"a": 1}, "memory": 2**30, "processes": 3, "on_agent_lost": "fail"},
    {"retries": 2, "retry_delay": 0.0, "max_retry_delay": 0.0, "backoff": "fixed", "priority": 0},
    {"output_limit": 2048, "output_encoding": "gbk", "script_encoding": "gbk", "delay": 2.5, "start_within": 3.0},
    {"labels": {"a": "b"}, "tags": {"c": "d"}, "limits": {"e": 1}, "strategy": "random"},
    {"start_at": "2027-01-01T00:00:00Z", "start_by": "2027-01-02T00:00:00Z", "needs": ["a"], "when": "always"},
    {"user": "postgres", "on_agent_lost": "wait", "secrets": {"A": "db"}, "secret_files": {"B": "key"}},
    {"submits": True},
    {"content": "", "http": {"url": "https://example.org", "json": [None], "expect": {"status": 200}}},
    {"notify": {"url": "https://example.org/hook"}},
    {"type": "CALL", "retry_on": ["OSError", "shop.Declined"]},
    {"type": "CALL", "args": [1], "kwargs": {"0": 2}, "encoded": [0, "0"]},
    {"rates": {"bank": "10/m"}},
    {"type": "CALL", "reuse": True, "late_after": 1800.0, "sandbox": True, "max_lost": 1, "returns": "json"},
    {"dependencies": "project", "files": "sha256:" + "a" * 64},
    {"type": "PYTHON", "dependencies": "inline", "content": "# /// script\n# ///"},
]


def read_back(submission: Submission) -> TaskSpec:
    flat = encode_submission(submission)
    return decode_task(STORED | dict(zip(flat[::2], flat[1::2], strict=True))).spec


def test_each_field_has_an_example() -> None:
    advice = "give the field a value other than its default in UNUSUAL, in tests/common/store/test_codec.py"
    unusual = {name for values in UNUSUAL for name, value in values.items() if value != DEFAULTS[name]}
    assert unusual == set(TaskSpec.model_fields), advice


@pytest.mark.parametrize("values", UNUSUAL)
def test_each_field_changes_the_digest(values: dict[str, Any]) -> None:
    submission = Submission(**{"content": "true", **values})
    for name in values:
        if getattr(submission, name) != DEFAULTS[name]:
            assert submission.model_copy(update={name: DEFAULTS[name]}).digest() != submission.digest(), name


@pytest.mark.parametrize("values", UNUSUAL)
def test_each_field_is_read_as_it_was_submitted(values: dict[str, Any]) -> None:
    submission = Submission(**{"content": "true", **values})
    assert read_back(submission).model_dump() == submission.model_dump(exclude={"task_id", "request_id", "project"})


def test_each_field_of_a_tasks_state_is_read_into_its_own_attribute() -> None:
    texts = ["task_id", "agent", "boot", "request_id", "workflow", "traceparent"]
    texts += [f"{when}_at" for when in ("created", "updated", "due", "expires", "started", "finished")]
    state = {**{name: name for name in texts}, "attempt": 1, "failures": 2, "lost": 3, "cancel_requested": True}
    flat = encode_submission(Submission(content="x"))
    stored = dict(zip(flat[::2], flat[1::2], strict=True)) | {to_camel(name): str(one) for name, one in state.items()}
    task = decode_task(stored | {"status": "PENDING", "cancelRequested": "1", "limitedBy": "db"})
    assert task == Task(spec=task.spec, status=Status.PENDING, waiting="waits for the limit db", **state)


def test_tasks_share_no_list_or_dict() -> None:
    one, other = (vars(read_back(Submission(content="true"))) for _ in range(2))
    assert [name for name, value in one.items() if isinstance(value, list | dict) and value is other[name]] == []


def test_a_result_with_output_keeps_all_other_fields() -> None:
    result = Result(**{field.name: field.name for field in fields(Result)})
    assert result.with_output("hi", 2) == replace(result, output="hi", output_bytes=2)
