"""On a desktop and on a phone, pages fit the screen, headers stand above their columns, and names can be read."""

import pytest
from redis import Redis
from selenium.webdriver import Chrome

from tests.stage5.automation.jobs.console.sample_jobs import REPORT, play, put
from tests.stage5.console.conftest import BOOT, ConsoleBackend, MakeApi
from tests.stage5.console.layout_faults import FAULTS
from tests.stage5.console.page import Page
from tests.stage5.console.sample_schedules import LONG, add_sample_schedules
from tests.stage5.console.test_accessibility import LETTER, SERVERS

pytestmark = pytest.mark.long

AGENT = "build-server-in-the-basement.example.com"


@pytest.fixture
def backend(redis: Redis) -> ConsoleBackend:
    """On a real Redis, which plays the sample runs much faster than the fake one."""
    return ConsoleBackend(redis)


def fill(backend: ConsoleBackend) -> list[str]:
    """Give each page long names to show, and return the paths."""
    add_sample_schedules(backend)
    backend.agent(AGENT)
    backend.leases.set_unready(AGENT, BOOT, "can't write to the directory /var/lib/dts/work (DTS_WORK_DIR)")
    backend.service.test_receiver("n-1", "https://hooks.example.com/services/T0/B0", {}, "api-1/mia")
    member = {"name": "scheduler-on-the-second-machine", "host": AGENT, "pid": 4211, "boot": "01JD2Q6Z8X" * 2}
    backend.service.around = {
        "letters": [LETTER],
        "health": SERVERS,
        "schedulers": [member],
        "managers": [member],
        "apis": [member],
        "traffic": [{"name": f"task-dispatch-topic.{AGENT}", "waiting": 3, "sent": 48_210}],
    }
    runs = {one["scheduleId"]: one["lastResult"] for one in backend.service.schedules(100)[0]}
    put(backend, LONG, REPORT | {"title": "W" * 100, "description": LONG * 9})
    (of_job,) = play(backend, LONG, "-", day="today", note=LONG * 9)
    return [
        *("/jobs", "/jobs?search=nightly", f"/jobs/{LONG}", f"/jobs/{LONG}/definition", f"/tasks/{of_job}"),
        *("/", "/tasks", "/tasks/new", f"/tasks/{runs[LONG]['taskId']}", f"/jobs?name={LONG}"),
        *("/jobs", f"/schedules/{LONG}", "/schedules/nightly-etl", f"/schedules/{LONG}/edit"),
        *("/workflows", f"/workflows/{runs['nightly-etl']['workflowId']}", "/notifications"),
        *("/agents", f"/agents/{AGENT}", "/system", "/dead-letters", "/audit"),
    ]


@pytest.mark.usefixtures("still_pages")
@pytest.mark.parametrize(("width", "language"), [(1400, "en"), (390, "en"), (390, "zh-CN")])
def test_all_pages_can_be_read(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend, width: int, language: str
) -> None:
    paths, page, found = fill(backend), Page(chrome, make_api()), list[str]()
    page.resize(width)
    page.open(f"/language?to={language}")
    for path in paths:
        page.open(path)
        assert page.run("return [document.documentElement.lang, innerWidth]") == [language, width]
        assert page.text("main .code") == "", f"{path} shows an error"
        found += [f"{path}: {fault}" for fault in page.run(FAULTS)]
    assert not found, "\n".join(found)
