"""The console shows tasks that wait for an unreachable agent, and lets an admin declare it lost."""

import pytest
from click.testing import CliRunner

from common.domain.result import Reason
from common.features.task_hooks import STAGE_5_FIELDS
from dts_tools.cli.root import root
from tests.stage5.console.conftest import Browser, ConsoleBackend
from tests.support.servers import SharedDatabase

pytestmark = pytest.mark.long


def cut_off(backend: ConsoleBackend) -> None:
    backend.store.announce("manager m1", STAGE_5_FIELDS, 60)
    backend.agent()
    backend.run(backend.submit("backup", on_agent_lost="wait"))
    store = backend.store
    store.redis.delete(store.keys.agent("agent-1"))
    store.requeue(store.in_flight_tasks("agent-1"), Reason.AGENT_LOST, "leader")


@pytest.mark.parametrize(
    ("language", "words"),
    [
        ("en", ["Agent agent-1 is lost", "Agent last seen", "The wait ends", "No other"]),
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
    assert store.requeue(store.in_flight_tasks("agent-1"), Reason.AGENT_LOST, "leader") == [("OK", "PENDING")]


def restart_without_proof(backend: ConsoleBackend) -> None:
    cut_off(backend)
    backend.agent()
    backend.store.redis.hset(backend.keys.agent("agent-1"), "boot", "new")


def test_a_button_ends_the_wait_for_an_earlier_boot(backend: ConsoleBackend, browser: Browser) -> None:
    restart_without_proof(backend)
    backend.service.find_problems(backend.store)
    text = browser.followed(browser.post("/tasks/backup/cancel")).text
    assert "Agent agent-1 has started again" in text
    assert "no agent can stop the task" in text
    assert "The agent is ending" not in text
    assert 'name="spare" value="new"' in browser.get("/agents/agent-1/lost").text
    assert "nothing was released" in browser.followed(browser.post("/agents/agent-1/lost")).text
    assert "Released tasks: 1." in browser.followed(browser.post("/agents/agent-1/lost", spare="new")).text
    store = backend.store
    assert store.requeue(store.in_flight_tasks("agent-1"), Reason.AGENT_LOST, "leader") == [("OK", "CANCELLED")]


def test_a_cancel_and_the_explanation_name_the_command_that_ends_the_wait(redis_at: SharedDatabase) -> None:
    def dts(command: str) -> str:
        return CliRunner().invoke(root, [*command.split(), "--redis-url", redis_at.url]).output

    restart_without_proof(ConsoleBackend(redis_at.client()))
    assert "waitUntil" in dts("get backup")
    assert "--explain says why" in dts("get backup")
    assert "its agent has started again" in dts("get backup --explain")
    for _ in range(2):
        assert "`dts agent lost agent-1`" in dts("cancel backup")
    assert "nothing was released" in dts("agent lost agent-1")
    assert "Released tasks: 1." in dts("agent lost agent-1 --yes")
