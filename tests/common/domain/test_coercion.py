"""Values with one meaning are accepted in all their forms, stored in one, and allowed by the widened schemas."""

import json
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from jsonschema_rs import is_valid

from common.domain.errors import InvalidSchedule, InvalidTask, InvalidWorkflow
from common.domain.parsing.coercion import widen_schema
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from stage4_api.api.app import ROUTES
from stage4_api.api.reference.openapi import strict_openapi


@pytest.fixture(scope="module")
def components() -> Any:
    schemas = strict_openapi(ROUTES, tokens=False)["components"]["schemas"]
    return {"schemas": {name: widen_schema(schema) for name, schema in schemas.items()}}


def documented(components: Any, model: str, body: Any) -> bool:
    return is_valid({"$ref": f"#/components/schemas/{model}", "components": components}, body)


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ({"env": {"PORT": 8080, "DEBUG": False}}, {"env": {"PORT": "8080", "DEBUG": "false"}}),
        ({"labels": {"gpu": True}, "tags": {"year": 2027}}, {"labels": {"gpu": "true"}, "tags": {"year": "2027"}}),
        ({"args": ["--port", 80], "requestId": 17}, {"args": ["--port", "80"], "requestId": "17"}),
        ({"needs": "a"}, {"needs": ["a"]}),
        ({"needs": "a, b"}, {"needs": ["a", "b"]}),
        ({"timeout": "5m", "retryDelay": "500ms"}, {"timeout": 300, "retryDelay": 0.5}),
        ({"delay": "1h 30m", "startWithin": "2 days"}, {"delay": 5400, "startWithin": 172_800}),
        ({"timeout": "1.5h", "maxRetryDelay": "90"}, {"timeout": 5400, "maxRetryDelay": 90}),
        ({"retries": "2", "limits": {"db": "3"}}, {"retries": 2, "limits": {"db": 3}}),
        ({"outputLimit": "1MiB", "memory": "512Mi"}, {"outputLimit": 2**20, "memory": 2**29}),
        ({"backoff": "Fixed", "x-note": [1]}, {"backoff": "fixed"}),
    ],
    ids=str,
)
def test_a_task_is_stored_in_one_form(typed: dict[str, Any], stored: dict[str, Any], components: Any) -> None:
    body = {"content": "x", **typed}
    for task in (Submission.parse(json.dumps(body)), Submission.of(**body)):
        assert task.model_dump(by_alias=True, exclude_defaults=True) == {"content": "x", **stored}
    assert documented(components, "Submission", body)


@pytest.mark.parametrize(
    "typed",
    [
        *({"timeout": text} for text in ("5M", "1h30", "30m1h", "10:30", "1,5h", "1,000", "5 months")),
        *({"retries": "010"}, {"retries": "2m"}, {"memory": "1GB 512MB"}, {"args": "-a -b"}),
        *({"requestId": False}, {"env": {"A": None}}),
    ],
    ids=str,
)
def test_a_value_with_two_meanings_is_refused(typed: dict[str, Any]) -> None:
    with pytest.raises(InvalidTask, match=f"^{next(iter(typed))}"):
        Submission.parse(json.dumps({"content": "x", **typed}))


def test_a_number_in_json_stays_as_typed_where_it_is_text() -> None:
    task = Submission.parse('{"content": "x", "env": {"A": 1.10, "B": 2.0, "C": 1e3}, "retries": 2.0}')
    assert (task.env, task.retries) == ({"A": "1.10", "B": "2.0", "C": "1e3"}, 2)


def test_python_programs_may_use_times_and_durations() -> None:
    task = Submission.of(content="x", start_at=datetime(2027, 1, 7, tzinfo=UTC), retry_delay=timedelta(minutes=1))
    assert (task.start_at, task.retry_delay) == ("2027-01-07T00:00:00.000Z", 60)
    assert Schedule.of({"every": timedelta(minutes=90), "task": {"content": "x"}}).every == "90m"
    with pytest.raises(InvalidTask, match="a time with its zone"):
        Submission.of(content="x", start_at=datetime.fromisoformat("2027-01-07"))


@pytest.mark.parametrize(
    ("typed", "stored"),
    [
        ({"every": "1h30m", "offset": "5 min"}, {"every": "90m", "offset": "5m"}),
        ({"every": "60m", "timezone": "utc"}, {"every": "60m"}),
        ({"every": "1w", "timezone": "europe/berlin"}, {"every": "7d", "timezone": "Europe/Berlin"}),
        (
            {"cron": "TZ=asia/tokyo 0 3 * * *", "timezone": "ASIA/TOKYO"},
            {"cron": "0 3 * * *", "timezone": "Asia/Tokyo"},
        ),
        ({"every": "1h", "jitter": "5m", "paused": "yes"}, {"every": "1h", "jitter": 300, "paused": True}),
        ({"every": "1h", "except": "2027-12-24"}, {"every": "1h", "except": ["2027-12-24"]}),
    ],
    ids=str,
)
def test_a_schedule_is_stored_as_0_2_reads_it(typed: dict[str, Any], stored: dict[str, Any], components: Any) -> None:
    body = {**typed, "task": {"content": "x", "timeout": "1m"}}
    assert Schedule.parse(json.dumps(body)).document() == {**stored, "task": {"content": "x", "timeout": 60}}
    assert documented(components, "Schedule", body)


def test_a_city_is_answered_with_its_time_zone() -> None:
    with pytest.raises(InvalidSchedule, match="write a name like America/New_York"):
        Schedule.of({"every": "1h", "timezone": "New York", "task": {"content": "x"}})


@pytest.mark.parametrize(
    "raw",
    [
        '{"content": "a", "content": "b"}',
        '{"content" : "a", "\\u0063ontent" : "b"}',
        '{"content": "a", "env": {"A": "1", "A": "2"}}',
        '{"content": "a", "timeout": "5m", "timeout": 1}',
        '{"content": "a:b", "type": "CALL", "args": [{"k": 1, "k": 2}]}',
    ],
)
def test_a_key_that_occurs_twice_is_refused(raw: str) -> None:
    with pytest.raises(InvalidTask, match=r"line 1: the key '\w+' occurs twice"):
        Submission.parse(raw.encode())
    with pytest.raises(InvalidWorkflow, match="occurs twice"):
        Workflow.parse(f'{{"tasks": {{"a": {raw}}}}}')
    with pytest.raises(InvalidSchedule, match="occurs twice"):
        Schedule.parse(f'{{"every": "1h", "task": {raw}}}')


def test_two_spellings_of_one_field_are_refused() -> None:
    with pytest.raises(InvalidTask, match="retry_delay"):
        Submission.parse('{"content": "x", "retryDelay": 1, "retry_delay": 2}')
    with pytest.raises(InvalidTask, match="retry_delay"):
        Submission.of(content="x", retryDelay=1, retry_delay=2)
