"""Parameters that are hours, days and months, and words like today-3."""

from datetime import datetime
from typing import Any

import jsonschema_rs
import pytest

from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run

NEW_YEAR_IN_BERLIN = datetime.fromisoformat("2026-12-31T23:30Z").timestamp()


def value_in_run(parameter: dict[str, Any]) -> str:
    job = Job.of({"params": {"p": parameter}, "timezone": "Europe/Berlin", "task": {"content": "true"}})
    run: Any = build_run(Revision("load", 1, job), RunRequest("run", "ann", NEW_YEAR_IN_BERLIN))
    return str(run.env["PARAM_P"])


@pytest.mark.parametrize(
    ("period_type", "word", "label"),
    [
        ("date", "today-3", "2026-12-29"),
        ("date", "today+1", "2027-01-02"),
        ("hour", "this-hour", "2026-12-31T23:00Z"),
        ("hour", "last-hour", "2026-12-31T22:00Z"),
        ("hour", "this-hour-24", "2026-12-30T23:00Z"),
        ("month", "this-month", "2027-01"),
        ("month", "last-month", "2026-12"),
        ("month", "this-month-13", "2025-12"),
    ],
)
def test_a_word_counts_in_the_zone_of_the_job(period_type: str, word: str, label: str) -> None:
    assert value_in_run({"type": period_type, "default": word}) == label
    assert value_in_run({"type": "list", "of": period_type, "default": [word, label]}) == f'["{label}","{label}"]'
    schema = jsonschema_rs.Draft202012Validator(Parameter.model_validate({"type": period_type}).json_schema())
    assert schema.is_valid(word)
    assert schema.is_valid(label)
    assert not schema.is_valid(f"{word} ")


def test_a_text_that_looks_like_a_word_stays() -> None:
    assert value_in_run({"default": "last-month"}) == "last-month"


@pytest.mark.parametrize(
    "typed",
    ["2027-03-01T05Z", "2027-03-01T05:00:00.000Z", "2027-03-01 06:00:00+01:00", " 2027-03-01T10:30+05:30"],
)
def test_each_spelling_of_an_hour_is_the_same_work(typed: str) -> None:
    assert Parameter(type="hour").from_text(typed) == "2027-03-01T05:00Z"


@pytest.mark.parametrize(
    ("period_type", "typed", "ending"),
    [
        ("hour", "2027-03-01T05:00", "write 2027-03-01T05:00Z for UTC, or an offset like 2027-03-01T05:00+01:00"),
        ("hour", "2027-03-01T05:30Z", "write 2027-03-01T05:00Z for the hour that contains it"),
        ("hour", "2027-03-01T10:00+05:30", "write 2027-03-01T04:00Z for the hour that contains it"),
        ("hour", "0001-01-01T00:00+01:00", "not '0001-01-01T00:00+01:00'"),
        ("hour", "last hour", "write last-hour"),
        ("hour", "today", "not 'today'"),
        ("hour", "2027-03-01", "not '2027-03-01'"),
        ("date", "today - 3", "write today-3"),
        ("date", "yesterday-1", "write today-2"),
        ("date", "today-0", "write today"),
        ("date", "today-1000", "not 'today-1000'"),
        ("date", "2027-3-1", "write 2027-03-01"),
        ("date", "last-month", "not 'last-month'"),
        ("month", "2027-3", "write 2027-03"),
        ("month", "2027-03-01", "write 2027-03"),
        ("month", "last-month-1", "write this-month-2"),
        ("month", "2027-13", "not '2027-13'"),
    ],
)
def test_a_refusal_says_what_to_write(period_type: str, typed: str, ending: str) -> None:
    parameter = Parameter.model_validate({"type": period_type})
    assert parameter.problem(parameter.from_text(typed)).endswith(ending)
