"""The field names of other tools lead to ours, with the same meaning and in a place that takes them."""

import ast
import re
from functools import reduce
from typing import Any

import pytest
import yaml

from common.domain.errors import Rejected
from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from dts_client.errors import InvalidTask
from dts_client.field_names import CONVERTED, RENAMED
from dts_client.options import Options, check_options
from stage5_ops.automation.jobs.model import Job
from tests.stage5.automation.advice.following import has

pytestmark = pytest.mark.long

STEP = "workflow.tasks.b"
TIME = "2030-01-01T00:00:00Z"
# Where in a job it is written, what is written, and what the job has after following the advice.
MEANINGS = f"""
         | concurrency: 1                      | oneAtATime: true
         | concurrency: deploy                 | oneAtATime: true
         | concurrency: 3                      | task.limits.KEY: 3
         | max_active_runs: 1                  | oneAtATime: true
         | multipleExecutions: false           | oneAtATime: true
         | needs: build                        | after.job: build
         | histRetentionDays: 3                | keep: 3d
         | catchup: true                       | schedule.catchUp: all
         | misfireStrategy: DO_NOTHING         | schedule.catchUp: none
         | concurrencyPolicy: Replace          | schedule.overlap: replace
         | executorBlockStrategy: COVER_EARLY  | schedule.overlap: replace
         | cancel-in-progress: true            | schedule.overlap: replace
         | scheduleEnabled: false              | schedule.paused: true
         | alarmEmail: a@example.com           | task.notify.url: mailto:a@example.com
         | executorRouteStrategy: ROUND        | task.strategy: round-robin
         | executorRouteStrategy: SHARDING_BROADCAST | {STEP}.onEach: true
         | glueType: GLUE_PYTHON               | task.type: PYTHON
         | timeout-minutes: 5                  | task.timeout: 300
schedule | concurrency: 1                      | schedule.overlap: queue
schedule | max_instances: 1                    | schedule.overlap: skip
schedule | overlapPolicy: BufferOne            | schedule.overlap: queue
schedule | startingDeadlineSeconds: 200        | task.startWithin: 200
task     | concurrency: 1                      | task.limits.KEY: 1
task     | mutex: db                           | task.limits.db: 1
task     | maxAttempts: 3                      | task.retries: 2
task     | maximum_attempts: 1                 | task.retries: 0
task     | retry_backoff: false                | task.backoff: fixed
task     | retry_backoff: 5                    | task.retryDelay: 5
task     | backoffCoefficient: 1.0             | task.backoff: fixed
task     | acks_late: false                    | task.onAgentLost: fail
task     | queue: gpu                          | task.labels.queue: gpu
task     | runs-on: linux                      | task.labels.role: linux
task     | timeoutMs: 1500                     | task.timeout: 1.5
task     | retry_delay_minutes: 2              | task.retryDelay: 120
task     | delayHours: 1                       | task.delay: 3600
task     | rate_limit: 120/m                   | task.rates.KEY: 120/m
task     | rate_limit: 5                       | task.rates.KEY: 5/s
task     | rate_limit: 0.1/s                   | task.rates.KEY: 6/m
task     | rate_limit: 0.1/h                   | task.rates.KEY: 2/d
task     | maxDispatchesPerSecond: 2.5         | task.rates.KEY: 150/m
task     | script: [make, make test]           | task.content: FIRST && SECOND
task     | run: make                           | task.content: make
task     | depends_on: [a]                     | {STEP}.needs: [a]
workflow | concurrency: 1                      | oneAtATime: true
{STEP}   | concurrency: 2                      | {STEP}.limits.KEY: 2
{STEP}   | enabled: false                      | {STEP}.onlyIf: false
{STEP}   | paused: true                        | {STEP}.onlyIf: false
{STEP}   | disabled: true                      | {STEP}.onlyIf: false
{STEP}   | max-parallel: 2                     | {STEP}.atOnce: 2
{STEP}   | fail-fast: true                     | {STEP}.stopAfter: 1
{STEP}   | trigger_rule: all_done              | {STEP}.when: always
"""
ROWS = [[cell.strip() for cell in line.split("|")] for line in MEANINGS.strip().splitlines()]
VALUES: dict[str, Any] = {
    **dict.fromkeys(("allowFailure", "onlyIf", "paused"), True),
    **dict.fromkeys(("args", "forEach", "needs"), ["a"]),  # noqa: RUF024
    **dict.fromkeys(("env", "kwargs", "labels"), {"a": "b"}),  # noqa: RUF024
    **dict.fromkeys(("from", "until", "startAt"), TIME),
    **dict.fromkeys(("description", "jobId", "name", "user"), "a"),
    "content": "shop:other",
    "cron": "@hourly",
    "cwd": "/srv",
    "every": "5m",
    "limits": {"db": 2},
    "notify": "mailto:a@example.com",
    "params": {},
    "retryOn": ["OSError"],
    "returns": "json",
    "tasks": {"c": {"content": "date"}},
    "timezone": "UTC",
    "type": "CALL",
}
"""A value for each field that doesn't take a number."""


def definition(model: Any, place: str, fields: dict[str, Any], *, function: bool) -> dict[str, Any]:
    """Return a small job or schedule with these fields at this place."""
    work = {"type": "CALL", "content": "shop:sync"} if function else {"content": "date"}
    times = {} if "every" in fields else {"cron": "@daily"}
    document: dict[str, Any] = {"schedule": times} if model is Job else dict(times)
    if place.startswith("workflow"):
        document["workflow"] = {"tasks": {"a": work, "b": dict(work)}}
    else:
        document["task"] = work
    reduce(dict.__getitem__, filter(None, place.split(".")), document).update(fields)
    return document


def follow(model: Any, place: str, name: str, value: Any, *, function: bool = False) -> Any:
    """Write a field, and do what the error says. Return the result, or None if there was no advice."""
    with pytest.raises(Rejected) as refused:
        model.of(definition(model, place, {name: value}, function=function))
    advice = re.search(r"; (?:did you mean|write) (?:'(\w+)'|`(.+?)`)(.*)", str(refused.value))
    if not advice:
        return None
    fields = {advice[1]: value} if advice[1] else yaml.safe_load(advice[2])
    places = {"?": place, "top": "", "of a workflow": STEP, "the task": "task"}
    places |= {"`schedule`": "schedule", "`workflow`": "workflow"}
    place = next(path for words, path in places.items() if words in advice[3])
    if "forEach" in advice[3]:
        fields["forEach"] = [1, 2]
    return model.of(definition(model, place, fields, function=function))


@pytest.mark.parametrize(("place", "written", "meant"), ROWS)
def test_the_advice_for_a_field_of_another_tool_keeps_its_meaning(place: str, written: str, meant: str) -> None:
    job = follow(Job, place, *yaml.safe_load(written).popitem())

    has(*yaml.safe_load(meant).popitem())(job)


def refusal(model: Any, place: str, name: str, value: Any) -> str:
    """Return the error for a field, or '' if it is accepted."""
    try:
        model.of(definition(model, place, {name: value}, function=True))
    except Rejected as error:
        return str(error)
    return ""


@pytest.mark.parametrize("model", [Job, Schedule])
def test_no_advice_silently_moves_a_field_between_a_step_and_its_run(model: Any) -> None:
    fields = [(name, VALUES.get(field, 2)) for field, names in RENAMED.items() for name in (field, *names.split())]
    fields += [yaml.safe_load(written).popitem() for _, written, _ in ROWS]
    for name, value in fields:
        assert not re.search("; write .*(the top|inside)", refusal(model, STEP, name, value))
        for place in ("", "workflow"):
            error = refusal(model, place, name, value)
            if re.search("; write .*(in a task|inside the task)", error):
                assert "no such field for a whole workflow" in error


def test_the_advice_to_pause_a_job_says_that_other_runs_still_start() -> None:
    assert "only the runs that the schedule starts" in refusal(Job, "", "enabled", False)


@pytest.mark.parametrize("place", ["", "schedule", "task", "workflow", STEP])
@pytest.mark.parametrize("name", ["enabled", "max_retries"])
def test_a_field_of_a_receiver_does_not_lead_to_one_of_its_job(place: str, name: str) -> None:
    error = refusal(Job, place, "notify", {"url": "mailto:a@example.com", name: False})
    assert name in error
    assert not re.search("paused|onlyIf|'retries'", error)


def test_each_conversion_has_a_case() -> None:
    written = {re.sub("[_-]|:.*", "", text.lower()) for _, text, _ in ROWS}
    # The rows for units are generated, and three of them have cases.
    missing = [names for _, names, _ in CONVERTED if written.isdisjoint(names.split())]

    assert [names for names in missing if not names.endswith(("millis", "minutes", "hours"))] == []


@pytest.mark.parametrize("field", sorted(RENAMED.keys() - {"choices", "pattern"}))
def test_a_renamed_field_is_accepted_where_the_advice_puts_it(field: str) -> None:
    name = RENAMED[field].split()[-1]
    places = [(model, place) for model in (Job, Schedule) for place in ("", "task", "workflow", STEP)]
    if name == "title":
        # A job has this field itself.
        places.remove((Job, ""))

    results = [follow(*place, name, VALUES.get(field, 2), function=True) for place in (*places, (Job, "schedule"))]

    assert any(results)


@pytest.mark.parametrize(("theirs", "ours"), [("values", "choices"), ("regex", "pattern")])
def test_a_field_of_a_parameter_leads_to_ours(theirs: str, ours: str) -> None:
    with pytest.raises(Rejected, match=f"did you mean '{ours}'"):
        Job.of({"params": {"a": {theirs: "a"}}, "task": {"content": "date"}})


@pytest.mark.parametrize("name", ["heartbeatTimeout", "dont_autoretry_for", "retry_jitter", "uses", "eta"])
def test_a_field_without_a_counterpart_in_a_job_gets_no_advice(name: str) -> None:
    assert follow(Job, "task", name, 5) is None


@pytest.mark.parametrize(
    ("theirs", "field", "meant"),
    [
        ({"max_attempts": 3}, "retries", 2),
        ({"timeout_minutes": 5}, "timeout", 300),
        ({"concurrency": 2}, "limits", {"KEY": 2}),
        ({"rate_limit": "10/m"}, "rates", {"KEY": "10/m"}),
        ({"acks_late": False}, "on_agent_lost", "fail"),
    ],
)
def test_a_single_task_and_a_function_get_the_same_advice(theirs: dict[str, Any], field: str, meant: object) -> None:
    with pytest.raises(Rejected) as of_task:
        Submission.of(content="date", **theirs)
    with pytest.raises(InvalidTask) as of_function:
        check_options(theirs, Options.__optional_keys__, "send")
    ((option, value),) = re.findall(r"mean (\w+)=(.*)\?", str(of_function.value))

    for fields in (yaml.safe_load(str(of_task.value).split("`")[1]), {option: ast.literal_eval(value)}):
        assert getattr(Submission.of(content="date", **fields), field) == meant
