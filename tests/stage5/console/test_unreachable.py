"""The console shows tasks that wait for an unreachable agent, and lets an admin declare it lost."""

import pytest

from common.domain.result import Reason
from common.features.task_hooks import STAGE_5_FIELDS
from tests.stage5.console.conftest import Browser, ConsoleBackend


def cut_off(backend: ConsoleBackend) -> None:
    backend.store.announce("manager m1", STAGE_5_FIELDS, [], 60)
    backend.agent()
    backend.run(backend.submit("backup", on_agent_lost="wait"))
    store = backend.store
    store.redis.delete(store.keys.agent("agent-1"))
    store.requeue(store.with_agent("agent-1"), Reason.AGENT_LOST, "leader")


@pytest.mark.parametrize(
    ("language", "words"),
    [
        ("en", ["Agent agent-1 is lost", "Machine last seen", "The wait ends", "No other"]),
        ("zh-CN", ["agent-1 已失联", "失联时间", "最迟等到", "不会启动新的尝试"]),
    ],
)
def test_the_task_and_a_banner_say_since_and_until_when(
    backend: ConsoleBackend, browser: Browser, language: str, words: list[str]
) -> None:
    cut_off(backend)
    backend.service.find_problems(backend.store)
    text = browser.get("/tasks/backup", **{"Accept-Language": language}).text
    assert [one for one in words if one not in text] == []
    assert text.count('href="/agents/agent-1/lost"') == 2


def test_an_admin_declares_it_lost(backend: ConsoleBackend, browser: Browser) -> None:
    cut_off(backend)
    assert "run twice at once" in browser.get("/agents/agent-1/lost").text
    assert "Released tasks: 1." in browser.followed(browser.post("/agents/agent-1/lost")).text
    store = backend.store
    assert store.requeue(store.with_agent("agent-1"), Reason.AGENT_LOST, "leader") == [("OK", "PENDING")]
