"""The time zone, the time limit and the next time are shown, and input that contradicts a default gets a warning."""

import json
import re
import time
from collections.abc import Callable, Iterator
from datetime import UTC, datetime, timedelta
from typing import Any

import pytest
from click.testing import CliRunner

from common.domain.task import Submission
from common.features.admission.checks import as_warnings, mistakes_of_task
from dts_client import submittable
from dts_client.errors import InvalidTask
from dts_client.fields import job_document, task_document
from dts_tools.cli.root import root
from stage5_ops.automation.apply.effective import effective_values
from stage5_ops.automation.apply.models import AppliedFile
from stage5_ops.automation.apply.reader import read_files
from stage5_ops.automation.jobs.assumptions import job_assumptions
from stage5_ops.automation.jobs.model import Job
from tests.stage5.automation.apply.test_every_way import Ways, ways
from tests.stage5.automation.apply.test_mistakes import warnings as file_warnings
from tests.support.doc_pages import ROOT, yaml_blocks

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
    times = {**NIGHTLY, "timezone": "Asia/Shanghai", "calendar": "office"}

    def next_times(command: str) -> list[str]:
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
        ways.client.pause_schedule(name, "2090-01-04T00:00:00Z")
    assert next_times("three") == ["2090-01-05T03:00:00+08:00"] * 2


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
        ways.form("/new-job", text=json.dumps({"jobId": "f", **job}), zone="Asia/Shanghai"),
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
        ("Asia/Tokyo", {"schedule": NIGHTLY, "task": {**TASK, "env": {"TZ": "Asia/Seoul"}}}, "the variable TZ"),
        ("UTC", {"schedule": NIGHTLY, "task": {**TASK, "env": {"CRON_TZ": "Asia/Seoul"}}}, "the variable CRON_TZ"),
        ("UTC", {"schedule": NIGHTLY, "task": {**TASK, "env": {"TZ": ":/etc/localtime"}}}, ""),
        ("UTC", {"schedule": NIGHTLY, "task": {**TASK, "env": {"TZ": "Etc/UTC"}}}, ""),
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


@pytest.mark.parametrize(
    ("zoned", "runs"),
    [
        ({"schedule": {**NIGHTLY, "timezone": "Europe/Berlin"}}, {"job": "a"}),
        ({"timezone": "Europe/Berlin", "params": TODAY}, {"job": "a"}),
        ({"timezone": "Europe/Berlin", "params": TODAY}, {"workflow": {"tasks": {"step": {"job": "a"}}}}),
    ],
)
def test_a_second_schedule_is_told_the_zone_of_its_job(
    ways: Ways, move_to: Move, zoned: dict[str, Any], runs: dict[str, Any]
) -> None:
    move_to("Asia/Shanghai")
    for zone in ({}, {"timezone": "UTC"}, {"timezone": "Europe/Berlin"}):
        schedule = NIGHTLY | runs | zone
        for text in (
            apply(ways, {"jobId": "a", "task": TASK, **zoned}, {"scheduleId": "b", **schedule}),
            apply(ways, {"scheduleId": "b", **schedule}),
            ways.dts("schedule", "apply", file={"scheduleId": "c", **schedule}),
            ways.rest("PUT", "schedules/d", schedule),
        ):
            assert re.findall(rf"{ASSUMED}, but (.*?)\.", text) == ([] if zone else ["the job a has Europe/Berlin"])


@pytest.mark.parametrize(
    "fields",
    [
        {"content": "sleep 7200"},
        {"content": "./prepare && /bin/sleep 1h 30m && ./finish"},
        {"content": "sleep 40m\n./check\nsleep 40m"},
        {"content": "sleep $((2 * 3600))"},
        {"content": "exec sleep infinity"},
        {"content": "timeout -k 10 --foreground 4h ./backup 2>&1"},
        {"content": "sleep 3h", "timeout": "2h"},
        {"content": ["sleep"], "args": ["3600"]},
        {"content": ["bash", "-c", "sleep 2h"]},
        {"content": "import time\ntime.sleep(2 * 3600)", "type": "PYTHON"},
    ],
)
def test_a_wait_beyond_the_time_limit_gets_advice_that_ends_the_warning(fields: dict[str, Any]) -> None:
    (warning,) = task_warnings(**fields)
    (advised,) = re.findall(r"`timeout: (\w+)`", warning)
    assert not task_warnings(**fields | {"timeout": advised})
    (comment,) = re.findall("`(# dts.*?)`", warning)
    if isinstance(fields["content"], str):
        assert not task_warnings(**fields | {"content": f"{fields['content']}\n{comment}"})


@pytest.mark.parametrize(
    "content",
    [
        "sleep 3599",
        "echo sleep 7200 # sleep 2h",
        "timeout 5 sleep 7200",
        "timeout 1h ./backup",
        "if test -e a; then sleep 40m; else sleep 50m; fi",
        "(sleep 7200; kill $$) & ./work; kill $!",
        "cat > loop.sh <<END\nsleep 7200\nEND",
        "kubectl run debug --image=busybox -- sleep 7200",
        "kubectl run debug --image=busybox -- \\\n  sleep 7200",
        ["echo", "sleep", "7200"],
    ],
)
def test_a_wait_that_fits_or_is_not_its_own_gets_no_warning(content: object) -> None:
    assert not task_warnings(content=content)


def test_the_pause_that_replaces_a_long_delay_fits_its_time_limit() -> None:
    (warning,) = task_warnings(content="true", needs=["a"], delay=7200)
    assert "`sleep 7200`, with `timeout: 3h`" in warning
    assert not task_warnings(content="sleep 7200", timeout="3h")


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
def test_an_empty_timeout_in_a_file_gets_a_warning(value: str) -> None:
    (warning,) = file_warnings(f"jobId: a\ntask:\n  content: x\n  timeout: {value}\n")
    assert warning.startswith("f:4: job a: task.timeout: an empty value means the default of 1h")


@pytest.mark.parametrize(
    ("fields", "total"),
    [
        ({"startAt": "2090-01-01T00:00:00Z", "startBy": "2090-01-01T00:30:00Z", "retryDelay": "20m"}, "1h"),
        ({"startWithin": "5m", "retryDelay": "1m"}, "7m"),
        ({"startWithin": "1h", "retryDelay": "10m", "maxRetryDelay": "1h"}, "1h10m"),
        ({"startWithin": "1h", "retryDelay": "10m"}, ""),
        ({"startWithin": "5m", "retryDelay": "1m", "backoff": "fixed"}, ""),
        ({"startBy": "2090-01-01T00:00:00Z", "retryDelay": "1d"}, ""),
    ],
)
def test_retries_that_pass_the_start_deadline_get_a_warning(fields: dict[str, Any], total: str) -> None:
    found = " ".join(task_warnings(**TASK, retries=3, **fields))
    assert "".join(re.findall(r"counts only for the first attempt. The retries wait (\w+)", found)) == total
    assert not task_warnings(**TASK, retries=1, **fields)
    assert not task_warnings(content="true\n# dts: ignore[timeout]", retries=3, **fields)


def test_retries_can_pass_a_deadline_that_counts_from_now_or_from_a_scheduled_time() -> None:
    task = {**TASK, "retries": 2, "retryDelay": "1h"}
    soon = datetime.now(UTC) + timedelta(hours=1)
    (warning,) = task_warnings(**task, startBy=soon.isoformat())
    assert warning.startswith("startBy: counts only for the first attempt")
    schedule = {"scheduleId": "a", "startByNext": True, "task": task}
    (warning,) = file_warnings(json.dumps(schedule | {"cron": "@hourly"}))
    assert "startByNext: counts only for the first attempt" in warning
    assert not file_warnings(json.dumps(schedule | {"cron": "@daily"}))


@pytest.mark.parametrize("as_step", [False, True])
def test_a_late_after_beyond_the_default_time_limit_is_warned_of_until_a_timeout_is_written(
    ways: Ways, as_step: bool
) -> None:
    def answers(task: dict[str, Any]) -> list[str]:
        ways.reset()
        job = {"lateAfter": "4h"} | ({"workflow": {"tasks": {"a": task, "b": task}}} if as_step else {"task": task})
        schedule = {"every": "1h", **job}
        return [
            apply(ways, {"jobId": "a", **job}),
            ways.dts("apply", "--offline", file={"scheduleId": "b", **schedule}),
            ways.dts("schedule", "apply", file={"scheduleId": "c", **schedule}),
            ways.rest("PUT", "jobs/d", job),
            ways.rest("PUT", "schedules/e", schedule),
            ways.python(ways.client.put_job, "f", **job),
            ways.python(ways.client.apply_schedule, "g", **schedule),
            ways.form("/new-job", text=json.dumps({"jobId": "h", **job})),
        ]

    for text in answers(TASK):
        assert text.count("stopped after 1h, although") == 1
        assert re.search("timeout: 5h.*timeout: 1h", text)
    for timeout in ("5h", "1h"):
        assert [text for text in answers(TASK | {"timeout": timeout}) if "stopped after" in text] == []


@pytest.mark.parametrize(
    ("fields", "is_warned"),
    [
        ({"task": TASK | {"lateAfter": "4h"}}, True),
        ({"task": TASK, "schedule": {"every": "1h", "lateAfter": "4h"}}, True),
        ({"workflow": {"lateAfter": "4h", "tasks": {"a": TASK, "b": TASK | {"timeout": "5m"}}}}, True),
        ({"task": TASK, "lateAfter": "4h", "notify": "mailto:ops@example.com"}, True),
        ({"task": TASK, "lateAfter": "1h"}, False),
        ({"task": TASK | {"lateAfter": "30m"}, "lateAfter": "4h"}, False),
        ({"workflow": {"tasks": {"a": TASK, "b": TASK | {"timeout": "3h"}}}, "lateAfter": "4h"}, False),
        ({"workflow": {"tasks": {"a": {"job": "other"}}}, "lateAfter": "4h"}, False),
    ],
)
def test_the_shortest_late_after_is_compared_with_the_time_limits(fields: dict[str, Any], is_warned: bool) -> None:
    assert bool(job_assumptions(Job.of(fields)).mistakes()) == is_warned


def test_a_long_late_after_does_not_hide_the_missing_zone(ways: Ways, move_to: Move) -> None:
    move_to("Asia/Shanghai")
    text = ways.dts("schedule", "add", "a", "--cron", "0 3 * * *", "--late-after", "4h", "true")
    assert "Asia/Shanghai" in text
    assert "stopped after 1h" in text
    assert "stopped after" not in ways.dts(
        "schedule", "add", "b", "--every=1h", "--late-after=4h", "--timeout=1h", "true"
    )


def test_the_examples_have_no_doubtful_days_or_time_limits() -> None:
    texts = [path.read_text() for path in ROOT.glob("examples/*.yaml")]
    texts += [block for page in ROOT.glob("docs/*.md") for block in yaml_blocks(page.read_text())]
    # The files that an example names are not needed here.
    texts = [re.sub(r"(?m)^ *files: .*$", "", text) for text in texts if "lateAfter" in text or "cron" in text]
    found = []
    for text in texts:
        definitions, _ = read_files([AppliedFile(name="a.yaml", text=text)])
        found += effective_values(definitions, {}, 0)[1]
        found += [warning for one in definitions.values() if one.model for warning in one.warnings({})]
    assert len(texts) > 5
    assert [warning for warning in found if "`lateAfter` allows" in warning or "either day" in warning] == []
