"""All pages can be read and used by everybody: axe-core finds no violation, and a keyboard is sufficient."""

from datetime import UTC, datetime, timedelta
from importlib.resources import files
from pathlib import Path

import pytest
from redis import Redis
from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from common.domain.result import Reason, failure
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from stage5_ops.access.secrets.models import SecretChange
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.automation.calendars.model import Calendar
from stage5_ops.automation.calendars.store import CalendarStore
from tests.stage5.access.secrets.conftest import add_keyring, key_file
from tests.stage5.automation.jobs.console.sample_jobs import PLAIN, add_sample_jobs, play, put, start
from tests.stage5.automation.open_work.nights import DAY, MONDAY, SAME_DAY, Nights
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import Page
from tests.stage5.console.sample_schedules import failed

# One look at each page, with a long time limit, because other tests may use the processor.
pytestmark = [pytest.mark.long, pytest.mark.timeout(900)]

PAGES = (
    *("/", "/tasks", "/tasks?status=FAILED", "/tasks/runs", "/tasks/fails", "/tasks/new", "/jobs?name=fails"),
    *("/jobs", "/schedules/nightly", "/schedules/nightly/edit", "/workflows", "/workflows/build"),
    "/schedules/nightly/backfill?from=2026-01-01T00:00&until=2026-01-03T00:00",
    *("/jobs/release", "/tokens", "/me", "/calendars", "/calendars/office?year=2150"),
    *("/jobs", "/jobs/report", "/jobs/report/definition", "/jobs/report/edit", "/new-job"),
    *("/jobs/import-prices", "/jobs/report/definition?revision=1"),
    *("/jobs?search=make", "/secrets/db"),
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
axe.run({ exclude: [["[data-repeat]"]] }, { resultTypes: ["violations"], ...options }).then(({ violations }) =>
  done(violations.flatMap(({ id, nodes }) => nodes.map(({ html, any }) => [id, html, any.map((one) => one.message)]))));
"""
PREPARE = """
for (const body of document.querySelectorAll("tbody")) {
  const seen = {};
  for (const row of [...body.rows]) {
    const kind = [row, ...row.querySelectorAll("*")].map((one) => [one.tagName, one.getAttribute("class")]).join();
    if ((seen[kind] = (seen[kind] || 0) + 1) > 2) row.remove();
  }
}
"""
"""Of a table's rows with the same elements and classes, it keeps two."""
MARK_REPEATS = """
const [seen] = arguments;
const parts = [...document.querySelectorAll("header.top a, #alarms > p")];
for (const part of parts) part.toggleAttribute("data-repeat", seen.includes(part.outerHTML));
return parts.filter((part) => !part.hasAttribute("data-repeat")).map((part) => part.outerHTML);
"""
"""Marks the links of the menu and the banners that were checked on an earlier page. Returns the HTML of the others."""
CONTRAST = "color-contrast"
CHECK_NEW_COLOURS = """
const [readable, done] = arguments;
const layers = new Map([[null, ""]]);
const looks = new Map();
for (const element of document.querySelectorAll("*")) {
  const style = getComputedStyle(element);
  const layer = [style.backgroundColor, style.backgroundImage, style.opacity].join();
  layers.set(element, layers.get(element.parentElement) + (layer === "rgba(0, 0, 0, 0),none,1" ? "" : layer));
  looks.set(element, [style.color, style.fontSize, style.fontWeight, layers.get(element)].join());
}
for (const [element, look] of looks) element.toggleAttribute("data-new-look", !readable.includes(look));
axe.configure({ rules: [{ id: "color-contrast", selector: "[data-new-look]" }] });
axe.run({ runOnly: ["color-contrast"], elementRef: true, selectors: false }).then(({ passes, violations }) => {
  const measured = passes.flatMap(({ nodes }) => nodes).filter(({ any }) => any[0].data?.contrastRatio);
  done([
    [...new Set(measured.map(({ element }) => looks.get(element)))],
    violations.flatMap(({ nodes }) => nodes.map(({ html, any }) => `${html}: ${any[0].message}`)),
  ]);
});
"""
"""Checks the contrast of each text whose look (colour, font and backgrounds) has not passed yet.

Returns the looks that have passed now, and the violations.
"""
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
const count = left.size;
for (const action of [...left].filter((one) => one.closest("[data-repeat]"))) {
  action.tabIndex = -1;
  left.delete(action);
}
return [count, left.size];
"""
"""Notes which actions have not had the focus yet, and which don't show it. Counts all, and the new ones."""


@pytest.fixture
def backend(redis: Redis) -> ConsoleBackend:
    """On a real Redis, which plays the sample runs much faster than the fake one."""
    return ConsoleBackend(redis)


@pytest.fixture
def busy(backend: ConsoleBackend, tmp_path: Path) -> ConsoleBackend:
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
    add_keyring(backend.store, key_file(tmp_path / "keys"))
    secrets = StoreSecrets.on(backend.service)
    secrets.put_secret("db", SecretChange(value="a long password", jobs=["dump"]), "tester")
    put(backend, "dump", {"title": "Dump", "task": {"content": "true", "secrets": {"KEY": "db"}}})
    secrets.put_secret("db", SecretChange(jobs=["other"]), "tester")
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


@pytest.mark.usefixtures("busy", "still_pages")
@pytest.mark.parametrize("language", ["en", "zh-CN"])
def test_the_pages_have_no_barriers(chrome: Chrome, make_api: MakeApi, language: str) -> None:
    page, found = Page(chrome, make_api()), list[str]()
    # Colours, and the order and the marks of actions, are the same in Chinese.
    everything = language == "en"
    page.open(f"/language?to={language}")
    script = (files("axe_core_python") / "axe.min.js").read_text()
    frame: list[str] = []
    readable: list[str] = []
    for path in PAGES if everything else IN_CHINESE:
        page.open(path)
        assert page.run("return document.querySelector('main .code')") is None, f"{path} shows an error"
        frame += page.run(PREPARE + MARK_REPEATS, frame)
        # Unlike with `run`, the browser compiles it only once.
        chrome.execute_cdp_cmd("Runtime.evaluate", {"expression": script})
        found += _violations(chrome, path, {"rules": {CONTRAST: {"enabled": False}, **EXTRA_RULES}})
        if everything:
            # Only colours differ in the dark.
            for scheme in ("dark", "light"):
                _show(chrome, scheme)
                passed, failed_texts = chrome.execute_async_script(CHECK_NEW_COLOURS, readable)
                readable += passed
                found += [f"{path}, {scheme}: {text}" for text in failed_texts]
            assert readable
            found += _unreachable(page, path)
    assert not found, "\n".join(found)


@pytest.mark.usefixtures("still_pages")
def test_the_shortcuts_hide_no_new_barrier(chrome: Chrome, make_api: MakeApi) -> None:
    page = Page(chrome, make_api())
    page.open("/audit")
    page.run((files("axe_core_python") / "axe.min.js").read_text())
    frame = page.run(MARK_REPEATS, [])
    readable, _ = chrome.execute_async_script(CHECK_NEW_COLOURS, [])
    page.run("document.querySelector('main').style.background = '#333'; document.title = ''")
    page.run("document.querySelector('.languages a').textContent = ''")
    page.run(MARK_REPEATS, frame)
    assert "<h1" in str(chrome.execute_async_script(CHECK_NEW_COLOURS, readable)[1])
    assert len(_violations(chrome, "", {"runOnly": ["document-title", "link-name"]})) == 2


@pytest.mark.usefixtures("still_pages")
def test_pauses_and_followers_have_no_barriers(chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend) -> None:
    put(backend, "load", PLAIN | {"schedule": {"cron": "@daily", "paused": True}})
    put(backend, "mail", PLAIN | {"after": {"job": "load"}})
    put(backend, "tidy", PLAIN | {"after": {"job": "mail"}})
    (failure_id,) = play(backend, "load", "-")
    page = Page(chrome, make_api())
    script = (files("axe_core_python") / "axe.min.js").read_text()

    def check(text: str) -> None:
        page.shows("main", text)
        page.run(PREPARE)
        page.run(script)
        assert _violations(chrome, text, {"rules": EXTRA_RULES}) == []

    def press_for_all(button: str) -> None:
        page.open("/jobs")
        page.click("[data-all] input")
        page.click(button)

    press_for_all("#pause")
    check("Pause jobs")
    page.type("[name=reason]", "upgrade", Keys.ENTER)
    check("3 paused by")
    page.click("#extend")
    check("a second pause")
    press_for_all("#resume")
    check("Which pause")
    for path in ("/", "/jobs/mail"):
        page.open(path)
        check("upgrade")
    page.open(f"/tasks/{failure_id}")
    page.click("#more-actions")
    check("Retry without its followers")
    page.open("/jobs/tidy/definition")
    page.click("#delete")
    check("Remove the job tidy?")


def test_work_that_a_pause_has_left_out_has_no_barriers(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend
) -> None:
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    nights.leave_out("pay", MONDAY)
    nights.pauses.resume_jobs(["pay"], "", "tester")
    page = Page(chrome, make_api())
    page.open("/repairs/new")
    assert page.run("return document.querySelector('#close')")
    page.run((files("axe_core_python") / "axe.min.js").read_text())
    assert not _violations(chrome, "the plan", {"rules": EXTRA_RULES})


def test_a_day_is_opened_by_keyboard_and_stays_open_while_the_table_changes(
    chrome: Chrome, make_api: MakeApi, backend: ConsoleBackend
) -> None:
    first, second = (str(datetime.now(UTC).date() - timedelta(days)) for days in (3, 2))
    nights = Nights(backend.redis)
    nights.nightly("pay", params=DAY)
    nights.follower("mail", "pay", SAME_DAY, params=DAY)
    nights.fail("pay", second)
    page = Page(chrome, make_api())
    script = (files("axe_core_python") / "axe.min.js").read_text()
    cell = f"[href='/days/pay/{second}']"

    def check(selector: str, text: str) -> None:
        page.shows(selector, text)
        page.run(script)
        assert _violations(chrome, text, {"rules": EXTRA_RULES}) == []

    page.open(f"/days/pay/{second}")
    check("main", "exit code 1")
    page.open("/days")
    check("main", "Waits for an input")
    page.open("/")
    page.type(cell, Keys.ENTER)
    check(".day-panel", "exit code 1")
    nights.nightly("audit", params=DAY)
    nights.fail("audit", first)
    page.shows(".day-table", "audit")
    nights.finish(nights.run("pay", day=second))
    page.shows(".day-panel", "Done")
    page.press(Keys.ESCAPE)
    assert page.run("return document.querySelector('.day-panel').hidden")
    assert page.run("return document.activeElement.matches(arguments[0])", cell)
    page.press(Keys.ARROW_DOWN)
    page.press(Keys.ENTER)
    page.shows(".day-panel h2", f"mail {second}")
    page.type(".day-panel [data-select]", Keys.ENTER)
    check(".day-range", f"mail {second}")


def _violations(chrome: Chrome, where: str, options: dict[str, object]) -> list[str]:
    return [f"{where}: {rule}: {html}: {said}" for rule, html, said in chrome.execute_async_script(LOOK, options)]


def _show(chrome: Chrome, scheme: str) -> None:
    # Without motion, colours change at once.
    features = {"prefers-color-scheme": scheme, "prefers-reduced-motion": "reduce"}
    media = {"features": [{"name": name, "value": value} for name, value in features.items()]}
    chrome.execute_cdp_cmd("Emulation.setEmulatedMedia", media)


def _unreachable(page: Page, path: str) -> list[str]:
    """Return the actions that can't be reached or seen with the keyboard."""
    actions, new = page.run(WATCH)
    assert actions > 5, path
    page.press(Keys.TAB * (new + 1))
    if page.run("return left.size"):
        # Some fields take several presses, like those for dates.
        page.press(Keys.TAB * 14)
    return [
        f"{path}: {problem}: {one}"
        for problem in ("left", "unseen")
        for one in page.run(f"return [...{problem}].map((one) => one.outerHTML || one)")
    ]
