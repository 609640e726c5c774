"""The time zone, the time limit and the next time are shown."""

import json
import re
import time
from collections.abc import Callable, Iterator
from typing import Any

import pytest
from click.testing import CliRunner

from common.domain.task import Submission
from common.features.admission.checks import as_warnings, mistakes_of_task
from dts_client import submittable
from dts_client.errors import InvalidTask
from dts_client.fields import job_document, task_document
from dts_tools.cli.root import root
from tests.stage5.automation.apply.test_every_way import Ways, ways
from tests.stage5.automation.apply.test_mistakes import warnings as file_warnings

pytestmark = pytest.mark.long

__all__ = ["ways"]
TASK = {"content": "true"}
NIGHTLY = {"cron": "0 3 * * *", "from": "2090-01-01T00:00:00Z"}
TODAY = {"day": {"type": "date", "default": "today"}}
ASSUMED = "is not set, so UTC is used"
Move = Callable[[str], None]


@pytest.fixture
def move_to() -> Iterator[Move]:
    with pytest.MonkeyPatch.context() as patches:

        def move(zone: str) -> None:
            patches.setenv("TZ", zone)
            time.tzset()

        yield move
    time.tzset()


def apply(ways: Ways, *definitions: object) -> str:
    return ways.dts("apply", "--source=s", file=list(definitions))


def task_warnings(**fields: Any) -> list[str]:
    return as_warnings(mistakes_of_task(Submission.parse(json.dumps(fields))))


def test_a_job_is_shown_with_its_followers(ways: Ways) -> None:
    apply(ways, {"jobId": "a", "task": TASK})
    apply(ways, {"jobId": "b", "task": TASK, "after": {"job": "a"}})
    assert "follower\tb (after: a, when: success)" in ways.dts("job", "get", "a")


def test_the_defaults_are_shown_wherever_a_definition_is_stored_or_shown(ways: Ways) -> None:
    job = {"jobId": "a", "schedule": NIGHTLY, "task": TASK}
    schedule = {"scheduleId": "b", **NIGHTLY, "task": TASK}
    line = ": time zone UTC (default); time limit 1h (default); next 2090-01-01T03:00:00+00:00\n"
    assert f"job a{line}" in ways.dts("apply", "--offline", file=job)
    assert f"job a{line}" in apply(ways, job)
    assert f"b{line}" in ways.dts("schedule", "apply", file=schedule)
    assert "zone\tUTC\ntimeLimit\t1h (default)\nnext\t2090-01-01T03:00:00Z" in ways.dts("job", "get", "a")
    assert "time limit\t1h (default)" in ways.dts("schedule", "get", "b")
    assert "time limit 30d" in ways.dts("schedule", "import", "--user", file="0 3 * * * date\n")
    effective = {"timezone": "UTC", "timeouts": {"task": 3600}, "next": "2090-01-01T03:00:00+00:00"}
    for path, body in (("jobs/c", job | {"jobId": "c"}), ("schedules/d", {**NIGHTLY, "task": TASK})):
        answer = ways.full.http.ask("PUT", f"/api/v1/{path}", body, headers={"Prefer": "effective"})
        assert answer["effective"].items() >= effective.items()
    for path in ("/jobs/a", "/jobs/a/definition", "/jobs/c", "/schedules/b"):
        text = ways.api.browser().get(path).text
        assert re.search(r"Time zone</dt><dd>UTC<.*?Time limit</dt><dd>1\sh<", text, re.DOTALL), path


def test_steps_with_another_limit_are_named(ways: Ways) -> None:
    steps = {"build": {**TASK, "timeout": "2h"}, "test": TASK, "child": {"job": "a"}}
    text = apply(ways, {"jobId": "a", "task": TASK}, {"jobId": "b", "workflow": {"tasks": steps}})
    assert "job b: time limit 1h (default) per step, 2h for build\n" in text


def test_the_next_time_of_an_apply_follows_calendars_and_pauses(ways: Ways) -> None:
    def next_times(command: str, **paused: str) -> list[str]:
        times = {**NIGHTLY, "timezone": "Asia/Shanghai", "calendar": "office", **paused}
        task = {"content": command}
        calendar = {"calendarId": "office", "holidays": ["2090-01-02"]}
        text = apply(
            ways, calendar, {"jobId": "a", "schedule": times, "task": task}, {"scheduleId": "b", **times, "task": task}
        )
        assert text.count("time zone Asia/Shanghai") == 2
        return re.findall("; next (.*)", text)

    assert next_times("one") == ["2090-01-03T03:00:00+08:00"] * 2
    for name in "ab":
        ways.client.pause_schedule(name)
    assert next_times("two") == []
    for name in "ab":
        ways.client.resume_schedule(name)
    assert next_times("three", paused="2090-01-04T00:00:00Z") == ["2090-01-05T03:00:00+08:00"] * 2


def test_many_jobs_get_a_summary_and_one_warning(ways: Ways, move_to: Move) -> None:
    move_to("Asia/Shanghai")
    jobs = [{"jobId": f"j{number}", "schedule": NIGHTLY, "task": TASK} for number in range(200)]
    zones, limits, following, warning, _ = ways.dts("apply", "--offline", file=jobs).splitlines()
    assert zones == "Time zones: 200 with UTC (default)"
    assert limits == "Time limits: 200 with 1h (default)"
    assert following == "Next: job j0 at 2090-01-01T03:00:00+00:00"
    assert f"job j4 and 195 more: schedule.timezone: {ASSUMED}" in warning


@pytest.mark.parametrize("zone", [None, "UTC", "Asia/Shanghai"])
def test_a_caller_in_shanghai_is_warned_until_the_zone_is_written(ways: Ways, move_to: Move, zone: str | None) -> None:
    move_to("Asia/Shanghai")
    times = NIGHTLY | ({"timezone": zone} if zone else {})
    options = [f"--timezone={zone}"] if zone else []
    job = {"schedule": times, "task": TASK}
    schedule = {"scheduleId": "b", **times, "task": TASK}
    texts = [
        apply(ways, {"jobId": "a", **job}),
        ways.python(ways.client.apply, ways.folder, source="s"),
        ways.dts("schedule", "apply", "--dry-run", file=schedule),
        ways.dts("schedule", "apply", file=schedule),
        ways.dts("schedule", "apply", file=schedule, redis=True),
        ways.dts("schedule", "add", "c", "--cron=@daily", *options, "true"),
        ways.python(ways.client.put_job, "d", **job),
        ways.python(ways.client.apply_schedule, "e", **times, task=TASK),
        ways.python(ways.full.apply_schedule, "e", **times, task=TASK),
    ]
    assert [text.count("has Asia/Shanghai. Write") for text in texts] == [int(not zone)] * len(texts)


def test_schedule_add_names_the_options_that_set_the_zone(ways: Ways) -> None:
    command = ("schedule", "add", "a", "--cron=@daily", "true")
    assert "repeat this with --replace --timezone ZONE" in ways.dts(*command)
    text = ways.dts(*command, "--replace", "--timezone", "Asia/Shanghai")
    assert "a: time zone Asia/Shanghai" in text
    assert "repeat this" not in text


def test_an_import_names_its_zone_also_in_the_files_that_it_prints(ways: Ways, move_to: Move) -> None:
    move_to("Asia/Shanghai")
    command = ("schedule", "import", "--user", "--timezone=UTC")
    crontab = "TZ=Asia/Tokyo\n0 3 * * * true\n"
    assert "timezone: UTC" in ways.dts(*command, "--dry-run", file=crontab)
    assert "timezone: UTC" in ways.dts(*command, "--dry-run", "--jobs", file=crontab)
    assert ASSUMED not in ways.dts(*command, file=crontab)


@pytest.mark.parametrize(
    ("caller", "fields", "reason"),
    [
        ("Europe/London", {"schedule": NIGHTLY}, "this machine has Europe/London"),
        ("ABC-8:10", {"schedule": NIGHTLY}, "this machine has UTC+08:10"),
        ("Asia/Tokyo", {"schedule": {"cron": "*/5 * * * MON"}}, "this machine"),
        ("Asia/Tokyo", {"schedule": {"every": "5m", "except": ["2090-01-01"]}}, "this machine"),
        ("Asia/Tokyo", {"params": TODAY}, "this machine"),
        ("Atlantic/Reykjavik", {"schedule": NIGHTLY}, ""),
        ("Asia/Tokyo", {"schedule": {"cron": ["@hourly", "5 */6 * * *"]}}, ""),
        ("Asia/Tokyo", {"schedule": {"cron": "CRON_TZ=UTC 0 3 * * *"}}, ""),
        ("Asia/Tokyo", {"schedule": {"every": "15m"}}, ""),
        ("Asia/Tokyo", {"params": TODAY, "timezone": "UTC"}, ""),
        ("Asia/Tokyo", {}, ""),
    ],
)
def test_utc_gets_a_warning_only_if_it_matters(move_to: Move, caller: str, fields: dict[str, Any], reason: str) -> None:
    move_to(caller)
    job = json.dumps({"jobId": "a", "task": TASK, **fields})
    result = CliRunner().invoke(root, ["apply", "--offline", "--json", "-"], input=job)
    assert result.exit_code == 0
    found = json.loads(result.stdout)["warnings"]
    assert [f"{ASSUMED}, but {reason}" in warning for warning in found] == [True] * bool(reason)


def test_the_pause_that_replaces_a_long_delay_fits_its_time_limit() -> None:
    (warning,) = task_warnings(content="true", needs=["a"], delay=7200)
    assert "`sleep 7200`, with `timeout: 3h`" in warning


@pytest.mark.parametrize(
    "convert",
    [
        lambda timeout: task_document({**TASK, "timeout": timeout}),
        lambda timeout: task_document({"content": submittable(timeout=timeout)(json.dumps)}),
        lambda timeout: submittable(timeout=5)(json.dumps).step(1).options(timeout=timeout),
        lambda timeout: job_document({"workflow": {"tasks": {"a": {**TASK, "timeout": timeout}}}}),
    ],
)
def test_none_is_not_taken_for_no_limit_in_silence(convert: Callable[[str | None], object]) -> None:
    convert("30d")
    with pytest.raises(InvalidTask, match="timeout: None would mean the default of one hour"):
        convert(None)


@pytest.mark.parametrize("value", ["null", "~", ""])
def test_an_empty_timeout_in_a_file_is_a_mistake(value: str) -> None:
    (warning,) = file_warnings(f"jobId: a\ntask:\n  content: x\n  timeout: {value}\n")
    assert warning.startswith("f:4: job a: task.timeout: an empty value means the default of 1h")
