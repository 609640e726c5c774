"""The list of jobs also has the schedules without a job, and says when and where everything runs."""

import html
import re

import pytest

from common.features.schedules.schedule import Schedule
from stage5_ops.access.tokens.operations import issue
from stage5_ops.automation.jobs.console.listing import machines_of
from stage5_ops.console.catalogue import load_catalogue
from stage5_ops.console.cron_words import cron_words
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, play, put
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend

pytestmark = pytest.mark.long

LINE = Schedule.of({"cron": "30 2 * * *", "task": {"content": "echo <b>", "labels": {"dts.agent": "db1"}}})


def test_pages_have_each_job_and_separate_schedule_once(
    browser: Browser, backend: ConsoleBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    put(backend, "b", PLAIN)
    put(backend, "b-2", PLAIN | {"schedule": {"cron": "@daily"}})
    for schedule_id in "abc":
        backend.service.put_schedule(schedule_id, LINE, "ann")
    monkeypatch.setattr("stage5_ops.automation.jobs.console.job_list.LISTED", 1)
    found, following = [], ["/jobs"]
    while following:
        page = browser.get(html.unescape(following[0])).text
        found += re.findall(r'scope="row"><a href="([^"]+)"', page)
        following = re.findall(r'rel="next" href="([^"]+)"', page)
    assert found == ["/schedules/a", "/jobs/b", "/schedules/b", "/jobs/b-2", "/schedules/c"]


def test_viewers_see_times_machine_and_command_but_runners_do_not(guarded: ConsoleApp, backend: ConsoleBackend) -> None:
    put(backend, "tidy", {"task": {"content": "true", "labels": {"role": "web"}}})
    backend.service.put_schedule("tidy-db", LINE, "ann")
    for role, jobs in (("viewer", []), ("runner", ["tidy*"])):
        browser = guarded.browser()
        browser.log_in(issue(backend.service, f"a-{role}", role, None, "cli", jobs=jobs)["token"])
        page = browser.get("/jobs").text
        assert 'href="/jobs/tidy"' in page
        for text in ("tidy-db", "At 02:30 every day", ">db1<", "role=web", "echo &lt;b&gt;"):
            assert (text in page) == (role == "viewer")


def test_a_run_by_hand_is_the_last_result_everywhere(browser: Browser, backend: ConsoleBackend) -> None:
    put(backend, "tidy", PLAIN | {"schedule": {"cron": "@daily"}})
    play(backend, "tidy", "+")
    for path in ("/jobs", "/jobs/tidy", "/schedules/tidy"):
        assert ">Success<" in browser.followed_to_end(browser.get(path)).text


def test_a_missed_time_is_shown_until_the_job_runs(browser: Browser, backend: ConsoleBackend) -> None:
    for job_id in ("missed", "repeated"):
        put(backend, job_id, PLAIN | {"schedule": {"cron": "@daily"}})
        entry = '{"outcome":"missed","time":"2020-01-01T00:00:00Z"}'
        backend.store.redis.rpush(backend.store.keys.schedule_history(job_id), entry)
        backend.store.redis.hincrby(backend.store.keys.schedule(job_id), "missed")
    play(backend, "repeated", "+")
    assert re.findall(">(Missed|Success)<", browser.get("/jobs").text) == ["Missed", "Success"]
    for path in ("/jobs?failing=1", "/"):
        assert re.findall("badge[^>]*>(Missed|Success)<", browser.get(path).text) == ["Missed"]


def test_the_machines_of_all_steps_are_named_once() -> None:
    steps = [{"onEach": ["a", "b"]}, {"labels": {"dts.agent": "a"}}, {"onEach": {"from": "hosts"}}, {"onEach": True}]
    assert machines_of({"workflow": {"tasks": dict(enumerate(steps))}}) == ["a", "b", "$hosts", "*"]


@pytest.mark.parametrize(
    ("language", "expression", "expected"),
    [
        ("en", "*/5 * * * *", "Every 5 minutes"),
        ("en", "0 0 30 2 *", ""),
        ("zh-CN", "CRON_TZ=Asia/Shanghai @daily", "每天 00:00"),
        ("zh-CN", "5 18,6 * * MON-FRI", "每周一至周五 06:05、18:05"),
        ("zh-CN", "17 */12 * * *", "每 12 小时的第 17 分"),
        ("zh-CN", "0 8 L 3 *", "每年 3 月最后一天 08:00"),
        ("zh-CN", "0 8 1 * 7", "每月 1 日及每周日 08:00"),
        ("zh-CN", "*/7 * * * *", ""),
        ("zh-CN", "0 0 * * 1#2", ""),
    ],
)
def test_times_have_words_only_where_those_are_exact(language: str, expression: str, expected: str) -> None:
    assert cron_words(expression, load_catalogue(language)) == expected
