"""What a job and its parameters take, and what they become in a run."""

import json
from datetime import datetime
from typing import Any

import jsonschema_rs
import pytest

from common.domain.errors import InvalidJob, InvalidTask
from common.domain.task import Submission
from common.features.workflows.workflow import Workflow
from common.text.syntax.yaml_reader import parse_yaml
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.patterns import MAX_STEPS, size_of
from stage5_ops.automation.jobs.runs import Revision, RunRequest, build_run
from stage5_ops.automation.jobs.values import params_schema, problems_of

pytestmark = pytest.mark.long

TASK = {"content": "true"}
TEXT, NUMBER, DATE = {"type": "text"}, {"type": "integer", "min": 1, "max": 10}, {"type": "date"}
FLAG, CHOICE = {"type": "boolean"}, {"type": "choice", "choices": ["eu", "us"]}
VALUES: list[tuple[dict[str, Any], Any, str]] = [
    (TEXT, "", "must not be empty"),
    (TEXT, " \n", "`allowEmpty: true`"),
    ({"pattern": "[a-z]*"}, "", "must not be empty"),
    (TEXT | {"allowEmpty": True}, "", ""),
    ({"default": "a"}, "", ""),
    ({"default": "a", "allowEmpty": False}, "", "must not be empty"),
    (TEXT, "a 'b' \"c\" $(d)\n<e>", ""),
    (TEXT, 5, "not 5; put it in quotes"),
    (TEXT, None, "not null"),
    (TEXT, ["a"], "not [...]"),
    (TEXT, "a\0b", "without NUL"),
    (TEXT, "--force", "does not begin with '-'"),
    (TEXT | {"allowLeadingDash": True}, "--force", ""),
    (TEXT | {"maxLength": 3}, "报表三", ""),
    (TEXT | {"maxLength": 3}, "abcd", "at most 3 characters, but has 4"),
    ({"pattern": "a|b"}, "b", ""),
    ({"pattern": "a|b"}, "ab", "text that matches a|b"),
    (NUMBER, 10, ""),
    (NUMBER, 11, "a whole number from 1 to 10, not 11"),
    (NUMBER, "3", "not '3'"),
    (NUMBER, "a[$(id)]", "a whole number"),
    (NUMBER, True, "not true"),
    (NUMBER, 1.5, "not 1.5"),
    (FLAG, False, ""),
    (FLAG, 0, "true or false, not 0"),
    (CHOICE, "us", ""),
    (CHOICE, "EU", "one of eu, us, not 'EU'"),
    (CHOICE, {}, "one of eu, us"),
    (DATE, "2028-02-29", ""),
    (DATE, "yesterday", ""),
    (DATE, "2027-02-29", "a date like 2027-01-31, today, yesterday or today-3"),
    (DATE, "20270103", "a date like"),
    (DATE, [], "a date like"),
]


def _job(params: dict[str, Any], **fields: Any) -> Job:
    return Job.of({"params": params} | (fields or {"task": TASK}))


def _run(job: Job, params: dict[str, Any], at: str = "2027-01-03T23:30Z", zone: str = "") -> Any:
    request = RunRequest("r", "ann", datetime.fromisoformat(at).timestamp(), params, zone)
    return build_run(Revision("report", 7, job), request)


@pytest.mark.parametrize(("parameter", "value", "problem"), VALUES)
def test_a_value_is_taken_or_refused_as_its_schema_says(parameter: dict[str, Any], value: Any, problem: str) -> None:
    params = _job({"p": parameter}).params
    found = problems_of(params, {"p": value})
    assert problem in found["p"] if problem else not found
    schema = jsonschema_rs.Draft202012Validator(params_schema(params), validate_formats=True)
    assert schema.is_valid({"p": value}) == (not problem)


@pytest.mark.parametrize(
    ("parameter", "value"),
    [({"pattern": "[a-z]+"}, "abc\n"), ({"pattern": r"\d+"}, "٣"), ({"pattern": r"[\w.]+"}, "é"), (TEXT, "\ud800")],
)
def test_a_final_newline_foreign_digits_and_invalid_unicode_are_refused(parameter: dict[str, Any], value: str) -> None:
    assert problems_of(_job({"p": parameter}).params, {"p": value})


def test_all_wrong_parameters_are_named_at_once() -> None:
    with pytest.raises(InvalidParams) as refused:
        _run(_job({"day": DATE, "count": NUMBER}), {"dya": "today", "count": 0})
    assert str(refused.value) == (
        "the parameter 'dya' does not exist; did you mean 'day'? "
        "The parameter 'day' is required, and takes a date like 2027-01-31, today, yesterday or today-3; "
        "the parameter 'count' takes a whole number from 1 to 10, not 0"
    )


def test_values_are_limited_together() -> None:
    job = _job({name: {"maxLength": 30_000} for name in "ab"})
    assert "131072 bytes" in problems_of(job.params, {"a": "报" * 30_000, "b": "报" * 30_000})["b"]


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({"params": {"a": NUMBER | {"default": 0}}}, "params.a: its default is invalid: takes a whole number from 1"),
        ({"params": {"a": {"default": "-x"}}}, "its default is invalid"),
        ({"params": {"a": DATE | {"min": 1}}}, "min is only for `type: integer`"),
        ({"params": {"a": {"type": "choice"}}}, "list its values"),
        ({"params": {"a": {"type": "integer", "min": 2, "max": 1}}}, "min is larger than max"),
        ({"params": {"a": {"type": "string"}}}, "params.a.type"),
        ({"params": {"a": {"patern": "x"}}}, "did you mean 'pattern'?"),
        ({"params": {"a": {"pattern": "(?=a)"}}}, "look-around"),
        ({"params": {"a": {"pattern": "a)|(b"}}}, "unopened group"),
        ({"params": {"a": {"pattern": "((.*){100}){100}"}}}, "is too large"),
        ({"params": {name: {"pattern": "a{900}"} for name in "abc"}}, "too large together"),
        ({"params": {"a": {"pattern": "(.*){900}", "maxLength": 30_000}}}, "maxLength can be 2,222 at most"),
        ({"params": {"a-b": TEXT}}, "can't be the name of a parameter"),
        ({"params": {"day": TEXT, "DAY": TEXT}}, "would both be PARAM_DAY"),
        ({"params": {"a": TEXT}, "task": TASK | {"env": {"PARAM_A": ""}}}, "task.env: PARAM_A is the parameter 'a'"),
        ({"params": {"a": TEXT}, "task": TASK | {"secrets": {"PARAM_A": "db"}}}, "task.secrets: PARAM_A"),
        ({"params": {"a": TEXT}, "task": {"type": "CALL", "content": "m:f", "kwargs": {"a": 1}}}, "task.kwargs"),
        ({"params": {"a": TEXT}, "task": {"content": "x" * 900_000}}, "leaves no room for the parameters"),
        ({"params": {"a": DATE}, "schedule": {"every": "1d"}}, "schedule.params.a: is required"),
        ({"task": TASK | {"startAt": "2030-01-01T00:00Z"}}, "it would fit only one run"),
        ({"params": {"a": {"required": False}}}, "remove `required`: a parameter is required unless it has a default"),
        ({"params": {"a": {"options": ["x"]}}}, "like `choices: [eu, us]`"),
        ({"params": {"a": {"default": False}}}, "add `type: boolean`"),
        ({"params": {"a": "date"}}, "like {type: text"),
        ({"params": {f"p{number}": TEXT for number in range(51)}}, "params: must have at most 50 items"),
        ({"task": TASK | {"timeout": "31d"}}, "task.timeout: must be at most 2592000 (30d)"),
        ({"task": None}, "say what it runs"),
        ({"workflow": {"tasks": {"a": TASK}}}, "say what it runs"),
    ],
)
def test_an_invalid_job_is_refused_with_the_place_and_the_reason(fields: dict[str, Any], message: str) -> None:
    with pytest.raises(InvalidJob) as refused:
        Job.parse(json.dumps({"task": TASK} | fields))
    assert message in str(refused.value)


def test_a_pattern_that_would_hang_python_is_checked() -> None:
    assert "text that matches" in problems_of(_job({"p": {"pattern": "(a+)+b"}}).params, {"p": "a" * 10_000})["p"]


@pytest.mark.parametrize(
    ("pattern", "size"), [("ab+", 2), ("[a{9}]{3}", 3), (r"\({2}", 2), ("(a|b){2,5}c", 16), ("(a{10}){10,}", 100)]
)
def test_a_large_pattern_takes_only_shorter_texts(pattern: str, size: int) -> None:
    assert size_of(pattern) == size
    large = Parameter(pattern=f"({pattern}){{{900 // size}}}")
    assert large.longest * size_of(large.pattern or "") <= MAX_STEPS
    assert f"at most {large.longest} characters, but has" in large.problem("a" * 10_000)


def test_a_job_is_read_from_yaml_as_people_write_it() -> None:
    text = """
params:
  day: {type: date, default: 2027-01-03}
  version: {type: choice, choices: [1.10, 2], default: "1.10"}
  dry: {type: boolean, default: false}
task: {content: ./report, timeout: 5m}
"""
    job = Job.of(parse_yaml(text)[0])
    assert _run(job, {}).env == {"PARAM_DAY": "2027-01-03", "PARAM_VERSION": "1.10", "PARAM_DRY": "false"}
    assert Job.parse(json.dumps(job.document())).digest() == job.digest()


@pytest.mark.parametrize(
    ("parameter", "written", "value"),
    [
        ("choices: [1, 2, 4]", "2", "2"),
        ("type: choice, choices: [1.1, 1.10]", "1.10", "1.10"),
        ("choices: [true, auto]", "true", "true"),
        ("description: port", "8080", "8080"),
        ("type: text", "0755", "0755"),
        ("type: text", "NO", "NO"),
        ("type: boolean", "yes", True),
        ("type: Boolean", "'Off'", False),
        ("type: integer", "'5'", 5),
    ],
)
def test_a_value_in_a_file_gets_the_type_of_its_parameter(parameter: str, written: str, value: object) -> None:
    text = f"params: {{p: {{{parameter}, default: {written}}}}}\nschedule: {{every: 1d, params: {{p: {written}}}}}"
    job = Job.of(parse_yaml(f"{text}\ntask: {{content: x}}")[0])
    assert job.params["p"].default == job.document()["schedule"]["params"]["p"] == value
    assert Job.parse(json.dumps(job.document())).digest() == job.digest()


@pytest.mark.parametrize(("written", "meant"), [(True, {}), ("yes", {}), (False, None)])
def test_approval_can_be_switched_on_and_off(written: object, meant: object) -> None:
    def digest(approval: object) -> str:
        steps = {"tasks": {"a": TASK | {"approval": approval}}}
        return Job.parse(json.dumps({"workflow": steps, "approval": approval})).digest()

    assert digest(written) == digest(meant)


def test_a_job_keeps_the_digest_that_version_0_5_gave_it() -> None:
    schedule = {"every": "1d", "params": {"a": "", "b": 2}}
    job = _job({"a": TEXT, "b": NUMBER, "c": CHOICE | {"default": "eu"}}, task=TASK, schedule=schedule, approval={})
    assert job.digest() == "b571975dd218dfb979a2d150"


def test_typed_text_is_converted_only_where_it_has_one_meaning() -> None:
    number, flag = Parameter(type="integer"), Parameter(type="boolean")
    assert [number.from_text(text) for text in ("-3", " 4 ", "010", "1e3")] == [-3, 4, "010", "1e3"]
    assert [flag.from_text(text) for text in ("Yes", "false", "2")] == [True, False, "2"]


def test_today_is_the_day_in_the_zone_of_the_schedule() -> None:
    schedule = {"every": "1d", "timezone": "Asia/Shanghai", "params": {"day": "today"}}
    plain, scheduled = _job({"day": DATE}), _job({"day": DATE}, task=TASK, schedule=schedule)
    assert _run(plain, {"day": "today"}).env == {"PARAM_DAY": "2027-01-03"}
    assert _run(scheduled, {"day": "today"}).env == {"PARAM_DAY": "2027-01-04"}
    assert _run(scheduled, {"day": "yesterday"}, zone="America/Lima").env == {"PARAM_DAY": "2027-01-02"}
    # The day before had only 23 hours.
    assert _run(plain, {"day": "yesterday"}, "2027-03-28T22:30Z", "Europe/Berlin").env == {"PARAM_DAY": "2027-03-28"}


def test_each_task_of_a_workflow_gets_the_values_and_a_function_as_keyword_arguments() -> None:
    tasks = {"a": {"content": "echo $PARAM_N", "onAgentLost": "requeue"}, "b": {"type": "CALL", "content": "m:f"}}
    run = _run(_job({"n": NUMBER}, workflow={"tasks": tasks}), {"n": 3})
    # What is stored can be read again.
    first, second = Workflow.of(run.document()).tasks.values()
    assert (first.content, first.env, first.kwargs) == ("echo $PARAM_N", {"PARAM_N": "3"}, {})
    assert second.kwargs == {"n": 3}
    assert (first.on_agent_lost, second.on_agent_lost) == ("requeue", "wait")


@pytest.mark.parametrize("field", ["job", "jobRun", "job_run", "_job_run"])
def test_no_field_of_a_submission_sets_its_job(field: str) -> None:
    run = _run(_job({}), {}).job_run
    assert run
    with pytest.raises(InvalidTask, match="not a field"):
        Submission.parse(json.dumps(TASK | {field: run.document()}))
    with pytest.raises(InvalidTask, match="not a field"):
        Submission.of(**TASK, **{field: run})


def test_the_job_of_a_run_is_copied_but_never_serialized() -> None:
    run = _run(_job({}), {})
    assert run.model_copy().job_run is run.job_run is not None
    assert run.model_dump().keys() == dict(run).keys() == run.model_fields_set == Submission.model_fields.keys()


@pytest.mark.parametrize(
    ("fields", "typed", "value"),
    [
        (TEXT, "north ", "north"),
        (TEXT, "\u3000north east\t\n", "north east"),
        ({"type": "list"}, "north \r\n south\xa0\r\n", ["north", "south"]),
        ({"type": "list"}, '["north "]', ["north"]),
        (TEXT, " ", " "),
        (TEXT, "  one\n  two\n", "  one\n  two\n"),
        ({"multiline": True}, "  one ", "  one "),
        ({"pattern": ".*"}, "> ", "> "),
        ({"default": ", "}, "; ", "; "),
    ],
)
def test_blanks_around_a_text_are_removed_unless_they_matter(fields: dict[str, Any], typed: str, value: Any) -> None:
    assert Parameter.model_validate(fields).from_text(typed) == value


@pytest.mark.parametrize("typed", ["110101199003071234", "-9007199254740992", "9" * 40])
@pytest.mark.parametrize("kind", ["integer", "number"])
def test_the_refusal_of_a_long_number_names_the_limit_and_the_way_out(kind: str, typed: str) -> None:
    parameter = Parameter.model_validate({"type": kind})
    assert "±9007199254740991. For long ids, give it `type: text`" in parameter.problem(parameter.from_text(typed))
    assert parameter.problem(parameter.from_text("9007199254740991")) == ""
