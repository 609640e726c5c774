"""Numbers, lists, optional parameters, and the time zone of a job."""

import json
from datetime import datetime
from typing import Any

import pytest
from jsonschema_rs import Draft202012Validator

from common.domain.errors import InvalidJob
from common.domain.task import Submission
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.webhooks.delivery import Delivery
from stage5_ops.automation.webhooks.payload import Payload

pytestmark = pytest.mark.long

SHARE, TEXTS = {"type": "number", "min": 0, "max": 0.5}, {"type": "list"}
PORTS, REGIONS = TEXTS | {"of": "integer", "min": 1}, TEXTS | {"choices": ["eu", "us"]}


def job_with(param: dict[str, Any], **more: Any) -> Job:
    """Return the job as it is read from the store."""
    job = Job.of({"params": {"x": param}, "task": {"type": "CALL", "content": "m:f"}, **more})
    return Job.parse(json.dumps(job.document()))


def run_of(job: Job, **params: Any) -> Submission:
    at = datetime.fromisoformat("2027-01-03T20:00Z").timestamp()
    run = build_run(Revision("j", 1, job), RunRequest("r", "ann", at, params, "UTC"))
    assert isinstance(run, Submission)
    return run


@pytest.mark.parametrize(
    ("param", "typed", "value", "variable"),
    [
        (SHARE, ".25", 0.25, "0.25"),
        (SHARE | {"optional": True}, "", None, ""),
        (PORTS, "80, 443", [80, 443], "[80,443]"),
        (PORTS | {"optional": True}, "", [], "[]"),
        (TEXTS, "a, b\n文", ["a, b", "文"], '["a, b","文"]'),
        (REGIONS, '["us"]', ["us"], '["us"]'),
        (TEXTS | {"of": "date"}, "today", ["2027-01-03"], '["2027-01-03"]'),
    ],
)
def test_typed_text_becomes_an_argument_and_a_variable(param: Any, typed: str, value: Any, variable: str) -> None:
    job = job_with(param)
    run = run_of(job, x=job.params["x"].from_text(typed))
    assert (run.kwargs, run.env) == ({"x": value}, {"PARAM_X": variable})
    assert Draft202012Validator(job.params["x"].json_schema()).is_valid(value)


@pytest.mark.parametrize(
    ("param", "value", "message"),
    [
        (SHARE, 0.6, "a number from 0 to 0.5, not 0.6"),
        (SHARE, False, "not false"),
        (SHARE, None, "not null"),
        (PORTS, [1, 1.5], "(item 2) takes a whole number of at least 1"),
        (PORTS, 80, "takes a list"),
        (PORTS, [], "at least one item"),
        (TEXTS, ["-rf"], "allowLeadingDash"),
        (TEXTS, [["a"]], "not [...]"),
        (TEXTS | {"optional": True}, [""], "not empty"),
        (REGIONS, ["eu", "eu"], "'eu' twice"),
    ],
)
def test_a_wrong_value_is_refused_by_the_schema_too(param: Any, value: Any, message: str) -> None:
    parameter = job_with(param).params["x"]
    assert message in parameter.problem(value)
    assert not Draft202012Validator(parameter.json_schema()).is_valid(value)


@pytest.mark.parametrize(
    ("param", "more", "message"),
    [
        (TEXTS | {"labels": {"role": "web"}}, {}, "labels is only for `of: agent`"),
        ({"of": "agent"}, {}, "of is only for `type: list`"),
        (PORTS | {"min": 0.5}, {}, "must be whole numbers"),
        ({"type": "boolean", "optional": True}, {}, "write a default"),
        ({}, {"timezone": "Mars/Base"}, "timezone"),
        ({"default": "a"}, {"timezone": "Asia/Tokyo", "schedule": {"every": "1h"}}, "in the schedule too"),
    ],
)
def test_options_that_do_not_fit_are_refused(param: Any, more: Any, message: str) -> None:
    with pytest.raises(InvalidJob, match=message):
        job_with(param, **more)


def test_whole_limits_are_stored_as_before_so_that_digests_stay() -> None:
    assert '"min": 1}' in json.dumps(job_with({"type": "integer", "min": 1}).document())


def test_today_is_that_of_the_jobs_time_zone_under_any_schedule() -> None:
    assert run_of(job_with({"type": "date"}, timezone="Asia/Tokyo"), x="today").kwargs == {"x": "2027-01-04"}


@pytest.mark.parametrize("pointer", ["/ids", "/commits/*/id", "/commits/*/files"])
def test_a_webhook_fills_a_list(pointer: str) -> None:
    job = job_with(TEXTS, hook={"secret": "key", "params": {"x": pointer}})
    body = json.dumps({"ids": [7, 7], "commits": [{"id": 7, "files": [7]}] * 2}).encode()
    assert job.hook
    assert Payload(Delivery("github", body)).params(job.hook, job.params) == {"x": ["7", "7"]}
