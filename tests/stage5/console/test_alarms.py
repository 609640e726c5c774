"""The banner that says what is wrong, and pages while the task-managers or Redis don't answer."""

import re
import threading
from concurrent.futures import Future
from contextlib import ExitStack
from typing import Any

import pytest

from common.service.tasks import TaskService
from stage5_ops.base.agent_api.protocol import STOPPING
from stage5_ops.console.caching_service import IN_TROUBLE, WITHIN
from tests.stage5.console.conftest import CALM, Browser, ConsoleBackend, MakeApi

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def scan(backend: ConsoleBackend) -> None:
    backend.service.find_problems(backend.store)


def banner(text: str) -> str:
    """Return the text of the banner."""
    (found,) = re.findall(r'<div id="alarms".*?</div>', text, re.DOTALL)
    return " ".join(re.sub("<[^>]*>", " ", found).split())


@pytest.mark.parametrize(
    ("around", "message", "kind"),
    [
        ({"leader": None}, "No scheduler is leading, so tasks are accepted but not started.", "no-leader"),
        (
            {
                "health": [
                    {
                        "name": "registry",
                        "kind": "ZooKeeper",
                        "ok": False,
                        "why": "ZooKeeper is unavailable: no connection",
                        "took": None,
                    }
                ]
            },
            "ZooKeeper is unavailable: no connection.",
            "server-down",
        ),
    ],
)
def test_every_page_says_what_is_wrong_and_links_to_the_manual(
    browser: Browser, backend: ConsoleBackend, around: dict[str, Any], message: str, kind: str
) -> None:
    backend.submit("t")
    backend.service.around = CALM | around
    for path in ("/", "/tasks", "/tasks/t", "/tasks/new", "/agents", "/system", "/jobs"):
        text = browser.get(path).text
        assert message in banner(text), path
    assert f'href="/troubleshooting/{kind}"' in text
    assert f"<h1>{kind}</h1>" in browser.get(f"/troubleshooting/{kind}").text


def test_without_trouble_there_is_no_banner(browser: Browser, backend: ConsoleBackend) -> None:
    backend.agent("agent-1")
    backend.service.around = CALM
    assert banner(browser.get("/").text) == ""


def test_a_lost_agent_is_reported_but_not_a_stopped_one(browser: Browser, backend: ConsoleBackend) -> None:
    for name in ("agent-1", "agent-2", "agent-3"):
        backend.agent(name)
    backend.leases.release("agent-2", "b")
    backend.redis.delete(backend.keys.agent("agent-3"))
    backend.service.around = CALM
    assert re.findall(r"Agent (\S+) is lost", banner(browser.get("/").text)) == ["agent-3"]


def test_a_stopping_agent_raises_no_banner(browser: Browser, backend: ConsoleBackend) -> None:
    backend.agent("agent-1")
    backend.leases.set_unready("agent-1", "b", STOPPING)
    backend.service.around = CALM
    for path in ("/agents", "/agents/agent-1"):
        page = browser.get(path, **{"Accept-Language": "zh"}).text
        assert (banner(page), "正在停止" in page, STOPPING in page) == ("", True, False)


class Frozen:
    """A service that answers nothing until it has thawed."""

    def __init__(self, service: TaskService) -> None:
        self.service, self.thawed = service, threading.Event()
        self.thawed.set()

    def __getattr__(self, name: str) -> Any:
        def call(*given: Any) -> Any:
            self.thawed.wait()
            return getattr(self.service, name)(*given)

        return call


def test_while_nothing_answers_pages_show_old_data_in_time_and_say_so(
    make_api: MakeApi, backend: ConsoleBackend
) -> None:
    backend.agent()
    backend.submit("t", name="known")
    frozen: Any = Frozen(backend.service)
    browser = make_api(frozen).browser()
    pages = ("/", "/tasks", "/tasks/t", "/agents")
    for path in pages:
        browser.get(path)
    frozen.thawed.clear()
    with ExitStack() as cleanup, pytest.MonkeyPatch.context() as usual:
        cleanup.callback(frozen.thawed.set)
        usual.setattr("stage5_ops.console.caching_service.WITHIN", WITHIN)
        usual.setattr("stage5_ops.console.caching_service.IN_TROUBLE", IN_TROUBLE)
        usual.setattr("stage5_ops.console.caching_service.FORM_WITHIN", IN_TROUBLE)
        usual.setattr("stage5_ops.console.caching_service.FRESH", {})
        waits: list[float] = []
        result = Future[Any].result

        def recorded(call: Future[Any], timeout: float) -> Any:
            try:
                return result(call, timeout)
            except TimeoutError:
                waits.append(timeout)
                raise

        usual.setattr(Future, "result", recorded)
        for path in pages:
            waits.clear()
            response = browser.get(path)
            # After WITHIN, each call gets a moment, also the one that checks the session.
            assert 0 < sum(waits) < 2.1, f"the time limits that {path} used up"
            assert response.status == 200
            assert re.search(r"Age of the data shown: \d+\s\w+", banner(response.text)), path
        unknown = browser.get("/tasks?name=never-asked")
        assert unknown.status == 503
        assert browser.post("/tasks/t/cancel").status == 503
    assert banner(browser.get("/tasks/t").text) == ""


def test_an_unknown_runbook_is_not_found(browser: Browser) -> None:
    assert browser.get("/runbooks/nothing").status == 404


def archive(*, up: bool = True, **backlog: Any) -> dict[str, Any]:
    part = {"name": "files", "kind": "folder", "ok": up, "why": "" if up else "it is <away>", "took": 0.1, "free": 4096}
    calm = {"waiting": 0, "bytes": 0, "seconds": 0, "why": "", "failed": 0, "failure": ""}
    return CALM | {"archive": {"parts": [part], **calm, **backlog}}


@pytest.mark.parametrize(
    ("around", "message", "row"),
    [
        (archive(waiting=9, seconds=2), "", "Waiting tasks: 9,"),
        (archive(up=False, waiting=9), "The archive is unavailable: it is &lt;away&gt;", "it is &lt;away&gt;"),
        (
            archive(waiting=9, why="the disk is full"),
            "The archive is unavailable: the disk is full",
            "the disk is full",
        ),
        (archive(waiting=9, seconds=600), "ended tasks that wait for it: 9.", "Waiting tasks: 9,"),
        (archive(failed=1, failure="t is corrupt"), "be archived: 1", "t is corrupt"),
    ],
)
def test_the_banner_and_the_system_page_say_how_much_waits_for_the_archive(
    browser: Browser, backend: ConsoleBackend, around: dict[str, Any], message: str, row: str
) -> None:
    backend.service.around = around
    text = browser.get("/system").text
    assert message in banner(text)
    assert ("/troubleshooting/archive" in text) == bool(message)
    assert row in text
