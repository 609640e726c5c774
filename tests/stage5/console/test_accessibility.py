"""All pages can be read and used by everybody: axe-core finds no violation, and a keyboard is sufficient."""

from importlib.resources import files

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from common.domain.result import Reason, failure
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.store import CalendarStore
from tests.stage5.automation.jobs.console.sample_jobs import add_sample_jobs, start
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import Page
from tests.stage5.console.sample_schedules import failed

# One look at each page, with a long time limit, because other tests may use the processor.
pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

PAGES = (
    *("/", "/tasks", "/tasks?status=FAILED", "/tasks/runs", "/tasks/fails", "/tasks/new", "/jobs?name=fails"),
    *("/schedules", "/schedules/nightly", "/schedules/nightly/edit", "/workflows", "/workflows/build"),
    "/schedules/nightly/backfill?from=2026-01-01T00:00&until=2026-01-03T00:00",
    *("/jobs/release", "/tokens", "/me", "/calendars", "/calendars/office?year=2150"),
    *("/jobs", "/jobs/report", "/jobs/report/definition", "/jobs/report/edit", "/new-job"),
    *("/jobs/import-prices", "/jobs/report/definition?revision=1"),
    "/jobs?search=true",
    "/new-job?start=url&every=5m&jitter=5",
    *("/notifications", "/agents", "/agents/agent-1", "/system", "/dead-letters", "/audit", "/runbooks/noleader"),
    *("/problems", "/troubleshooting/store-down", "/manual/schedules", "/crontab"),
)
IN_CHINESE = ("/", "/jobs/report", "/tasks/fails", "/tasks/new", "/system")
"""Both languages have the same templates. So only some pages are checked again."""
LETTER = {
    "queue": "queue:tasks",
    "at": "2026-11-28T10:00:00Z",
    "reason": "no JSON",
    "id": "1",
    "body": "rubbish",
    "key": "1",
}
SERVERS = (
    {"name": "registry", "kind": "ZooKeeper", "ok": False, "why": "it does not answer", "took": None},
    {"name": "bus", "kind": "Kafka", "ok": True, "why": "", "took": 0.01},
)
COLOURS = "\x1b[31mred\x1b[0m \x1b[34mblue\x1b[0m \x1b[90mgrey\x1b[0m \x1b[2mdim\x1b[0m \x1b[30;43mwarning\x1b[0m\n"
LOOK = """
const [options, done] = arguments;
axe.run(document, { resultTypes: ["violations"], ...options }).then(({ violations }) =>
  done(violations.flatMap(({ id, nodes }) => nodes.map(({ html, any }) => [id, html, any.map((one) => one.message)]))));
"""
PREPARE = """
for (const id of ["main", "alarms"]) document.getElementById(id).dataset.keep = "";
for (const body of document.querySelectorAll("tbody")) {
  const seen = {};
  for (const row of [...body.rows]) {
    const kind = [row, ...row.querySelectorAll("*")].map((one) => [one.tagName, one.getAttribute("class")]).join();
    if ((seen[kind] = (seen[kind] || 0) + 1) > 2) row.remove();
  }
}
"""
"""Stops the page's updates. Of a table's rows with the same elements and classes, it keeps two."""
CONTRAST = "color-contrast"
EXTRA_RULES = {"label-content-name-mismatch": {"enabled": True}, "link-in-text-block": {"enabled": True}}

WATCH = """
const actions = "a[href], button, input, select, textarea, summary, [tabindex='0']";
window.left = new Set([...document.querySelectorAll(actions)].filter((one) =>
  one.checkVisibility({ visibilityProperty: true }) && !one.disabled && one.type !== "hidden" && one.tabIndex >= 0));
window.unseen = [];
document.addEventListener("focusin", ({ target }) => {
  left.delete(target);
  // Arrow keys lead to the other radio buttons of a group.
  if (target.type === "radio") document.getElementsByName(target.name).forEach((one) => left.delete(one));
  const [box, style] = [target.getBoundingClientRect(), getComputedStyle(target)];
  const marked = style.outlineStyle !== "none" && parseFloat(style.outlineWidth) > 0;
  if (!marked || box.bottom <= 0 || box.top >= innerHeight) unseen.push(target.outerHTML);
});
return left.size;
"""
"""Notes which actions have not had the focus yet, and which don't show it."""


@pytest.fixture
def busy(backend: ConsoleBackend) -> ConsoleBackend:
    """A system in which pages have something to show: failures, output with colours, and trouble."""
    for name in ("fails", "waits", "runs"):
        backend.submit(name, name=name, tags={"team": "blue"}, timeout=60)
    for name in ("agent-2", "agent-3"):
        backend.agent(name)
    backend.ends(backend.run("fails"), failure(Reason.EXIT_CODE, "exit code 3", exit_code=3), COLOURS)
    backend.prints(backend.run("runs"), COLOURS)
    backend.service.drain("agent-2", "tester")
    backend.redis.delete(backend.keys.agent("agent-3"))
    backend.service.put_schedule("nightly", Schedule.of({"cron": "30 2 * * *", "task": {"content": "true"}}), "tester")
    backend.ends(
        backend.run((backend.service.run_schedule("nightly", "tester").document or {})["taskId"]), failed(1, "full")
    )
    tasks = {"test": {"content": "true"}, "publish": {"content": "true", "needs": ["test"]}}
    backend.service.submit_workflow("build", Workflow.of({"tasks": tasks}), "tester")
    add_sample_jobs(backend)
    start(backend, "release", version="1")
    days = {"holidays": {"2150-01-01": "New Year"}, "workdays": ["2150-01-03"], "validUntil": "2150-06-30"}
    CalendarStore(backend.store).put("office", Calendar.of(days), "tester")
    backend.store.record_minute()
    backend.store.record_minute()
    traffic = [{"name": "queue:status", "waiting": 3, "sent": 10}]
    backend.service.around = {
        "leader": None,
        "schedulers": [],
        "letters": [LETTER],
        "health": SERVERS,
        "traffic": traffic,
    }
    return backend


@pytest.mark.usefixtures("busy")
@pytest.mark.parametrize("language", ["en", "zh-CN"])
def test_the_pages_have_no_barriers(chrome: Chrome, make_api: MakeApi, language: str) -> None:
    page, found = Page(chrome, make_api()), list[str]()
    # Colours, and the order and the marks of actions, are the same in Chinese.
    everything = language == "en"
    page.open(f"/language?to={language}")
    script = (files("axe_core_python") / "axe.min.js").read_text()
    for path in PAGES if everything else IN_CHINESE:
        page.open(path)
        assert page.run("return document.querySelector('main .code')") is None, f"{path} shows an error"
        page.run(PREPARE)
        page.run(script)
        found += _violations(chrome, path, {"rules": {CONTRAST: {"enabled": everything}, **EXTRA_RULES}})
        if everything:
            # Only colours differ in the dark.
            _show(chrome, "dark")
            found += _violations(chrome, f"{path} in the dark", {"runOnly": [CONTRAST]})
            _show(chrome, "light")
            found += _unreachable(page, path)
    assert not found, "\n".join(found)


def _violations(chrome: Chrome, where: str, options: dict[str, object]) -> list[str]:
    return [f"{where}: {rule}: {html}: {said}" for rule, html, said in chrome.execute_async_script(LOOK, options)]


def _show(chrome: Chrome, scheme: str) -> None:
    # Without motion, colours change at once.
    features = {"prefers-color-scheme": scheme, "prefers-reduced-motion": "reduce"}
    media = {"features": [{"name": name, "value": value} for name, value in features.items()]}
    chrome.execute_cdp_cmd("Emulation.setEmulatedMedia", media)


def _unreachable(page: Page, path: str) -> list[str]:
    """Return the actions that can't be reached or seen with the keyboard."""
    actions = page.run(WATCH)
    assert actions > 5, path
    page.press(Keys.TAB * (actions + 15))
    return [
        f"{path}: {problem}: {one}"
        for problem in ("left", "unseen")
        for one in page.run(f"return [...{problem}].map((one) => one.outerHTML || one)")
    ]
