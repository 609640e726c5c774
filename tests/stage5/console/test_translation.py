"""Messages that dts stores or sends in English are shown in the user's language, by their ids."""

import ast
import json
import re
from collections.abc import Iterator
from pathlib import Path
from string import Formatter

import pytest

from common.contracts import Candidate
from common.domain.errors import Unavailable
from common.domain.query import Query
from common.domain.result import Reason, failure
from common.domain.status import Status
from common.domain.task import Submission, Task
from common.features.queries.documents import CLAIMED_BY_AGENT, NO_DECISION, placement_warning
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from common.process.catalogue import LANGUAGES
from common.redis_client.errors import redis_errors
from common.rpc.protocol import decode_response, encode_error, encode_response
from common.store.assign import Deferral
from common.strategies.lookup import load_strategies
from common.text.phrases import Phrase, phrase, values_of
from dts_client.checkpoints import FLAWS
from stage2_zk.scheduler.explanations import explain_choice, explain_no_agent
from stage5_ops.console.alarms import outage
from stage5_ops.console.catalogue import load_catalogue
from stage5_ops.console.translation import load_messages, translated
from stage5_ops.system.pages.fields import submission_of
from tests.stage5.console.conftest import BOOT, Browser, ConsoleBackend

pytestmark = pytest.mark.long

ROOT = Path(__file__).parents[3]
CHINESE = {"Accept-Language": "zh"}
MADE = {
    **{f"{who}.{shut}": 0 for who in ("agent", "agents") for shut in ("drained", "quarantined")},
    **{f"skipped.{how}": 1 for how in ("failure", "cancel", "gone")},
    **{f"pydantic.{kind}": 1 for kind in ("string_too_long", "less_than_equal", "greater_than_equal", "greater_than")},
    **dict.fromkeys(("skipped.nothing-begun", "skipped.no-turn"), 0),
    **dict.fromkeys(("skipped.ok", "skipped.idle-retry", "skipped.deadlock", "pydantic.finite_number", "list"), 0),
    **{f"pydantic.{kind}": 0 for kind in ("missing", "string_type", "bool_type")},
    **{f"pydantic.{kind}": 1 for kind in ("string_too_short", "literal_error", "enum", "less_than")},
    **{f"pydantic.{kind}": 1 for kind in ("too_long", "too_short")},
    "store-error": 1,
    "noted": 2,
}
"""Ids that are not written out where they are used, and how many values their texts show."""
SHOW_SOME = {
    f"once.{state}"
    for state in ("done", "running", "partial", "interrupted", "other", "closed", "unknown", "forgotten")
} | {"once.outdated", "once.input"}
"""Ids of the refusals in gate.lua. They share five values, which programs read, and a text need not show them."""
ENGLISH = re.compile(r"\b(?:is|are|must|should|has|have|the|no|at|it|like)\b")
AGENTS = (
    Candidate("agent-1", "b", 4, types=frozenset({"SHELL"}), busy=0.5),
    Candidate("agent-2", "b", 4, labels={"gpu": "yes"}, held=4, window=1),
    Candidate("agent-3", "b", 4, labels={"gpu": "yes"}, shut="drained"),
)
FORM = dict(  # noqa: C408
    type="§",
    tags="a",
    timeout="soon",
    retries="-1",
    priority="12",
    delay="-5",
    startAt="yesterday",
    needs="ü",
    name="x" * 201,
    labels="a:b,c",
    strategy="!",
    memory="lots",
    processes="0",
    cwd="here",
    args="[1",
    env="novalue",
    scriptEncoding="klingon",
)


def _chinese(text: str) -> str:
    return translated(text, load_catalogue("zh-CN"))


def _ids_in_the_code() -> Iterator[tuple[str, int]]:
    """Yield each id with the number of its values."""
    for source in (*ROOT.glob("common/**/*.py"), *ROOT.glob("stage*/**/*.py"), *ROOT.glob("dts_tools/crontab/*.py")):
        text = source.read_text()
        for call in ast.walk(ast.parse(text)) if "common.text.phrases" in text else ():
            if isinstance(call, ast.Call) and (name := ast.unparse(call.func)) in ("phrase", "Phrase"):
                given = call.args[0 if name == "phrase" else 1]
                if isinstance(given, ast.Constant) and given.value not in ("", "list"):
                    yield str(given.value), len(call.args) - 2
    for script in (*ROOT.glob("common/**/*.lua"), *ROOT.glob("stage5_ops/**/*.lua")):
        # A search for an id does not make a message.
        code = re.sub(r"string\.find\(.*", "", script.read_text())
        for found, values in re.findall(r"""['"]((?:run|quota|family)\.[a-z-]+)['"]([^)\]}]*)""", code):
            yield found, values.count(",")


def _placeholders(text: str) -> set[int]:
    return {int(name) for _, name, _, _ in Formatter().parse(text) if name is not None}


@pytest.mark.parametrize("language", LANGUAGES)
def test_each_id_has_a_text_that_shows_all_its_values(language: str) -> None:
    used = {*_ids_in_the_code(), *MADE.items(), *((f"progress-flaw.{flaw}", 0) for flaw in FLAWS)}
    texts = load_messages(language)
    assert texts.keys() <= {name for name, _ in used} | SHOW_SOME
    assert language == "en" or all(_placeholders(texts[name]) <= {*range(5)} for name in SHOW_SOME)
    # Most English texts are in the code.
    wanted = [(name, count) for name, count in used if language != "en" or name in texts]
    assert [name for name, count in wanted if name not in texts or _placeholders(texts[name]) != {*range(count)}] == []


def test_chinese_pages_contain_no_english_reasons_and_errors() -> None:
    task = Task("t", Submission.of(content="true", type="SHELL", labels={"gpu": "yes"}), Status.PENDING)
    decisions = [explain_no_agent(task, AGENTS[:count], placeable=count > 1) for count in range(4)]
    reasons = [getattr(strategy, "because", "") for strategy in load_strategies({}).values()]
    decisions += [explain_choice("x", because, AGENTS[0], AGENTS, missing_strategy="y") for because in reasons]
    live = [{"agent": "a", "state": "live", "types": ["SHELL"], "labels": {}}]
    warnings = [placement_warning(task.spec, live), placement_warning(Submission.of(content="x", type="SQL"), live)]
    _, errors = submission_of(FORM, "")
    assert len(errors) == len(FORM) + 1
    _, together = submission_of({"content": "true", "delay": "1s", "startAt": "2030-01-01T00:00Z"}, "")
    messages = [*warnings, *errors.values(), together[""], NO_DECISION, CLAIMED_BY_AGENT]
    messages += [text for one in decisions for text in values_of(one)]
    assert not {one: _chinese(one) for one in messages if ENGLISH.search(_chinese(one))}


def test_a_waiting_task_says_why_in_the_users_language(browser: Browser, backend: ConsoleBackend) -> None:
    backend.submit("t", labels={"gpu": "yes"})
    (task,) = backend.service.find(Query(), 1).tasks
    backend.store.defer([Deferral("t", explain_no_agent(task, AGENTS[:1], placeable=False))], "leader", 1)
    for path in ("/tasks", "/tasks/t"):
        assert "无法调度：1 个执行节点没有标签 gpu=yes" in browser.get(path, **CHINESE).text
        assert "can&#39;t be placed: 1 agent has no gpu=yes" in browser.get(path).text
    assert "agent-1 没有标签 gpu" in browser.get("/tasks/t", **CHINESE).text


def test_a_stored_reason_with_the_id_of_another_one_is_shown_in_english(
    browser: Browser, backend: ConsoleBackend
) -> None:
    backend.submit("t")
    (task,) = backend.service.find(Query(), 1).tasks
    backend.store.defer([Deferral("t", explain_no_agent(task, ()))], "leader", 1)
    backend.redis.hset(
        backend.keys.task("t"), "waiting", json.dumps({"because": "no agent can take it now: 1 are full"})
    )
    for path in ("/tasks", "/tasks/t"):
        page = browser.get(path, **CHINESE).text
        assert "no agent can take it now: 1 are full" in page
        assert "没有在线的执行节点</" not in page


def test_a_task_says_why_it_got_its_agent(browser: Browser, backend: ConsoleBackend) -> None:
    because = load_strategies({})["least-load"].because  # type: ignore[attr-defined]
    backend.run(backend.submit("t"), why=explain_choice("least-load", because, AGENTS[0], AGENTS))
    page = browser.get("/tasks/t", **CHINESE).text
    assert "负载 0/4，最低" in page
    assert "agent-1 0/4，繁忙程度 50%" in page
    assert "whyId" not in json.dumps(backend.service.history("t"))


def test_an_agent_says_why_it_is_unready(browser: Browser, backend: ConsoleBackend) -> None:
    backend.agent()
    backend.leases.set_unready("agent-1", BOOT, phrase("directory.full", "the disk of {} is full", "/work"))
    assert "目录 /work（DTS_WORK_DIR）所在磁盘已满" in browser.get("/agents", **CHINESE).text


def test_a_workflow_says_why_its_tasks_did_not_succeed(browser: Browser, backend: ConsoleBackend) -> None:
    tasks = {"build": {"content": "x"}, "ship": {"content": "x", "needs": ["build"]}}
    backend.service.submit_workflow("release", Workflow.of({"tasks": tasks}), "tester")
    backend.ends(backend.run("release.build"), failure(Reason.EXIT_CODE, "exit code 3", exit_code=3))
    backend.store.promote("leader")
    page = browser.get("/workflows/release", **CHINESE).text
    assert "退出码 3" in page
    assert "已跳过：build 失败" in page


def test_a_schedule_says_why_it_skipped_a_run(browser: Browser, backend: ConsoleBackend) -> None:
    nightly = {"cron": "@daily", "overlap": "queue", "task": {"content": "x"}}
    backend.service.put_schedule("nightly", Schedule.of(nightly), "tester")
    for at in (1_800_000_000, 1_800_000_001):
        backend.service.run_schedule("nightly", "tester", at=at)
    backend.service.pause_schedule("nightly", "tester")
    assert "定时计划已被修改" in browser.get("/schedules/nightly", **CHINESE).text


def test_the_form_of_a_schedule_explains_a_wrong_expression(browser: Browser) -> None:
    browser.get("/language?to=zh-CN&back=/schedules")
    assert (
        "25 不是有效的小时"
        in browser.post("/schedules/new", scheduleId="x", repeat="cron", cron="0 25 * * *", content="true").text
    )


def test_ids_arrive_with_the_answer_of_a_task_manager() -> None:
    sent = encode_response([{"name": "t", "waiting": phrase("needs", "needs {}", "build")}])
    assert json.loads(sent)["value"] == [{"name": "t", "waiting": "needs build"}]
    assert _chinese(decode_response(sent, "manager")[0]["waiting"]) == "等待任务 build 结束"


def test_the_banner_names_redis_if_a_task_manager_cannot_reach_it() -> None:
    with pytest.raises(Unavailable) as at_manager, redis_errors():
        raise ConnectionRefusedError("connecting to the store failed")
    with pytest.raises(Unavailable) as at_api:
        decode_response(encode_error(at_manager.value), "manager")
    assert outage(str(at_api.value)).name == "no-store"
    assert outage("can't reach Redistributor:7000").name == "no-answer"


@pytest.mark.parametrize("text", ["drained", Phrase("from a newer version", "unknown"), Phrase("no values", "needs")])
def test_texts_without_a_fitting_id_stay_as_they_are(text: str) -> None:
    assert _chinese(text) == text
