"""The details of errors are shown in the user's language, too."""

import html
import re

import pytest

from common.clock import SystemClock
from common.domain.result import Reason, stopped_result
from common.domain.term import Term
from common.features.schedules.schedule import Schedule
from common.features.upgrades.versions import STAGE_5_FEATURES
from stage2_zk.scheduler.scans.schedules import ScheduleScan
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from stage5_ops.console.catalogue import load_catalogue
from stage5_ops.console.translation import translated_error
from tests.stage5.console.conftest import Browser, ConsoleApp, ConsoleBackend

pytestmark = pytest.mark.long

CHINESE = {"Accept-Language": "zh"}


def detail_of(page: str) -> str:
    found = re.search(r'role="alert"[^>]*>[^<]*<small>(.*?)</small>|</h1>\s*<p class="text">(.*?)</p>', page)
    assert found, page
    return html.unescape(found[1] or found[2])


@pytest.mark.parametrize(
    ("path", "detail"),
    [
        ("/tasks?status=DONE", "status.0：应为以下值之一"),
        ("/tasks?tag=nightly", "tag.0：请写成 name:value"),
        ("/tasks?job=a/b", "job.0：格式不正确"),
        ("/tasks?limit=many", "limit：请输入数字"),
        ("/tasks?from=yesterday", "since：请输入带时区的时间"),
        ("/tasks?cursor=x", "翻页位置 'x' 无效"),
        ("/tasks?grep=a%0Ab", "要搜索的文本有多行"),
        ("/audit?cursor=x", "翻页位置 'x' 无效"),
        ("/schedules/none", "定时计划 'none' 不存在"),
        ("/jobs/none", "作业 'none' 不存在"),
    ],
)
def test_a_wrong_filter_or_address_is_explained(browser: Browser, path: str, detail: str) -> None:
    assert detail_of(browser.get(path, **CHINESE).text).startswith(detail)
    assert detail_of(browser.get(path).text).isascii()


def test_a_refused_backfill_is_explained(browser: Browser, backend: ConsoleBackend) -> None:
    backend.service.put_schedule("often", Schedule.of({"every": "1s", "task": {"content": "x"}}), "tester")
    browser.get("/language?to=zh-CN&back=/schedules")
    for first, why in (("2020-01-01T00:00", "请缩短时间范围"), ("soon", "请输入带时区的时间")):
        period = {"from": first, "until": "2020-02-01T00:00"}
        assert why in browser.followed(browser.post("/schedules/often/backfill", None, None, **period)).text


def test_a_refused_token_is_explained(guarded: ConsoleApp) -> None:
    browser = guarded.browser()
    browser.get("/language?to=zh-CN&back=/login")
    assert detail_of(browser.log_in("dts_unknown").text) == "令牌不存在"


@pytest.mark.usefixtures("midday")
def test_the_trouble_of_a_schedule_is_explained(browser: Browser, backend: ConsoleBackend) -> None:
    backend.store.announce("scheduler s1", STAGE_5_FEATURES, 600)
    jobs = StoreJobs.on(backend.service)
    jobs.put_job("step", Job.of({"task": {"content": "x"}}), "tester")
    nightly = {"workflow": {"tasks": {"a": {"job": "step"}}}, "schedule": {"cron": "@daily"}}
    jobs.put_job("nightly", Job.of(nightly), "tester")
    backend.redis.delete("job:step")
    backend.redis.hset("schedule:nightly", mapping={"last": "2020-01-01T00:00:00Z", "next": "2020-01-02T00:00:00Z"})
    backend.redis.hset("schedule:nightly", "waiting", "20200101T000000Z")
    backend.redis.zadd("schedules:next", {"nightly": 0})
    ScheduleScan(backend.store, Term("leader", 1), SystemClock()).step()
    for path in ("/", "/jobs/nightly", "/jobs"):
        assert "tasks.a：作业 'step' 不存在" in html.unescape(browser.get(path, **CHINESE).text), path
        assert "tasks.a: there is no job 'step'" in html.unescape(browser.get(path).text)


@pytest.mark.parametrize("reason", [Reason.CANCELLED, Reason.AGENT_STOPPED, Reason.FENCED, Reason.TIMEOUT])
def test_why_a_task_was_stopped_is_explained(reason: Reason) -> None:
    error = stopped_result(reason, None, 0.5).error
    assert not re.search("[a-z]", translated_error(error, load_catalogue("zh-CN")))
    assert translated_error(error, load_catalogue("en")) == error


@pytest.mark.parametrize(
    ("stored", "english", "chinese"),
    [
        ("rejected by vm/bob", "rejected by bob", "已被 bob 驳回"),
        (
            "rejected by vm/bob: not {now}: later",
            "rejected by bob: not {now}: later",
            "已被 bob 驳回：not {now}: later",
        ),
        ("nobody approved it by 2020-01-01T00:00:00.000Z", "nobody approved it by 2020", "审批已过期：到 2020"),
        ("it had not started by 2020-01-01T00:00:00.000Z", "it had not started by 2020", "到 2020"),
    ],
)
def test_the_error_of_a_step_that_never_started_is_translated(stored: str, english: str, chinese: str) -> None:
    assert translated_error(stored, load_catalogue("en")).startswith(english)
    assert translated_error(stored, load_catalogue("zh-CN")).startswith(chinese)
