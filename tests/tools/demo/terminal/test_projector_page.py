"""`dts demo --web` and `--record` in a real browser. `make pictures` replaces the pictures of demo 3."""

import base64
import os
import re
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from selenium.webdriver import Chrome
from selenium.webdriver.common.by import By
from selenium.webdriver.common.keys import Keys

from dts_tools.demo.projector.recording import _standalone_page
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from tests.stage5.console.chromium import chromium
from tests.support.needs import skip_or_fail
from tests.tools.demo.terminal.conftest import Dts

pytestmark = [pytest.mark.long, pytest.mark.timed]

PATIENCE = 90.0
POLL_INTERVAL = 0.1
PICTURES = os.environ.get("DTS_PICTURES", "")
OVERLAPPING = """
const texts = [...document.querySelectorAll("svg text")]
  .filter((one) => one.textContent && one.checkVisibility({ visibilityProperty: true }))
  .map((one) => [one.textContent, one.getBoundingClientRect()]);
const meet = (a, b) => a.left < b.right && b.left < a.right && a.top + 2 < b.bottom && b.top + 2 < a.bottom;
return texts.flatMap(([text, a], at) => texts.slice(at + 1).filter(([, b]) => meet(a, b)).map(([it]) => [text, it]));
"""
PLAY_TO_THE_NEXT_STOP = """
const [changes, done] = arguments;
import("playback.js").then(({ Playback }) => {
  let shown, begun = false;
  const show = (frame) => { shown = frame; }, tick = () => begun && !playback.timer && done(shown.waits);
  const playback = new Playback(changes, document.createElement("input"), show, tick);
  playback.seek(0);
  begun = true;
  playback.next();
});
"""


def test_a_lesson_is_given_from_the_browser_alone(dts: Dts) -> None:
    with _page(dts, "1", "--again", "8") as chrome:
        _shows(chrome, "#next:enabled", "Begin")
        _click(chrome, "#next")
        _shows(chrome, "#key", "Kill the agent. What will happen?")
        _click(chrome, "#language")
        _shows(chrome, "#key", "杀掉执行节点，会发生什么？")
        chrome.find_element(By.TAG_NAME, "body").send_keys(Keys.PAGE_DOWN)
        _shows(chrome, "#key", "宕机的进程无法善后")
        _shows(chrome, ".node.agent.dead", "agent-1")
        _shows(chrome, "#next:enabled", "下一步")
        _click(chrome, ".node.agent")
        _click(chrome, "#menu button")
        _shows(chrome, ".node.agent.running", "agent-1")
        chrome.switch_to.active_element.send_keys(Keys.SPACE)
        _shows(chrome, "#key", "演示结束")
        _shows(chrome, "#where", "小结")


def test_the_picture_shows_who_leads_next_and_which_messages_are_not_committed(dts: Dts) -> None:
    with _page(dts, "3", "--registry", "zookeeper", "--bus", "kafka") as chrome:
        _shows(chrome, ".candidate.next", "leads next")
        _shows(chrome, ".watch", "watches")
        _cause(chrome, "stop", "manager-1")
        _cause(chrome, "stop", "manager-2")
        _shows(chrome, ".record.uncommitted", "extra-")
        _cause(chrome, "kill", "scheduler-1")
        _shows(chrome, ".candidate.election", "scheduler-2")
        _click(chrome, "#next")
        _shows(chrome, ".candidate.next", "leads next")
        _shows(chrome, "#kafka:not(:has(.uncommitted))", "✓ committed")


def test_the_picture_of_the_bus_shows_a_backlog_that_nobody_reads(dts: Dts) -> None:
    # The manual shows ZooKeeper and Kafka, which take longer to start and add a step.
    servers = ("--registry", "zookeeper", "--bus", "kafka") if PICTURES else ()
    with _page(dts, "3", "--again", "6", *servers) as chrome:
        _shows(chrome, "#next:enabled", "Begin")
        _click(chrome, "#notes")
        _click(chrome, "#next")
        _shows(chrome, "#key", "What will happen?")
        _shows(chrome, "#where", f"Step 6 of {9 if servers else 8}")
        assert not chrome.find_element(By.ID, "say").is_displayed()
        _shows(chrome, ".topic.status", "read by manager-2")
        assert chrome.find_elements(By.CSS_SELECTOR, ".wire[data-from=status][data-to=manager-2]")
        _click(chrome, "#next")
        _shows(chrome, "#next:enabled", "Continue")
        _shows(chrome, "#key", "No task should run before the store has granted it")
        _shows(chrome, ".topic.status.backlog", "nobody reads")
        assert not chrome.find_elements(By.CSS_SELECTOR, ".wire[data-from=status]")
        _click(chrome, "#notes")
        for name, label in (("demo-3-zh", "空更新"), ("demo-3", "empty update")):
            _click(chrome, "#language")
            if servers:
                _shows(chrome, "#kafka", f"{label} (agent-")
                _shows(chrome, "#kafka .why", label)
            until(lambda: not chrome.execute_script(OVERLAPPING), PATIENCE, POLL_INTERVAL, what="labels to stand apart")
            if PICTURES:
                _save_picture(chrome, Path(PICTURES) / f"{name}.webp")
        _click(chrome, "#next")
        _shows(chrome, ".topic.status:not(.backlog)", "read by manager-")


def test_a_recording_plays_from_a_file_and_its_slider_goes_both_ways(dts: Dts, tmp_path: Path) -> None:
    file = tmp_path / "demo.html"
    demo = dts.start("demo", "1", "--again", "8", "--record", str(file))
    printed = demo.communicate()
    assert demo.returncode == 0, printed
    dts.leaves_nothing()
    with _browser(f"{file.as_uri()}?lang=zh-CN") as chrome:
        _shows(chrome, "#next", "开始")
        _click(chrome, "#next")
        _shows(chrome, "#key", "杀掉执行节点，会发生什么？")
        chrome.find_element(By.ID, "time").send_keys(Keys.END)
        _shows(chrome, "#key", "演示结束")
        _click(chrome, "#again")
        _shows(chrome, ".node.agent.dead", "agent-1")
        chrome.find_element(By.ID, "time").send_keys(Keys.HOME)
        _shows(chrome, ".node.agent.running", "agent-1")


def test_a_recording_reaches_a_stop_that_has_the_time_of_the_frame_before(tmp_path: Path) -> None:
    file = tmp_path / "player.html"
    file.write_text(re.sub(r'<script type="module".*?</script>', "", _standalone_page("{}")))
    # The sums of these times have rounding errors.
    changes = [
        {"at": 0, "lines": [], "members": [], "waits": ""},
        {"at": 0, "waits": "next"},
        *({"at": at, "waits": ""} for at in (0, 0.3, 0.61, 0.92, 1.22, 1.4, 1.4)),
        {"at": 1.4, "waits": "guess"},
    ]
    with _browser(file.as_uri()) as chrome:
        assert chrome.execute_async_script(PLAY_TO_THE_NEXT_STOP, changes) == "guess"


@contextmanager
def _browser(address: str) -> Iterator[Chrome]:
    """Open a page. Afterwards, the browser must have logged no error."""
    try:
        with chromium(size="1280,720") as chrome:
            chrome.get(address)
            yield chrome
            assert chrome.get_log("browser") == []  # type: ignore[no-untyped-call]
    except MissingServer as error:
        skip_or_fail(error)


@contextmanager
def _page(dts: Dts, *arguments: str) -> Iterator[Chrome]:
    """Open the page of a demo. Afterwards, nothing may be left."""
    demo = dts.start("demo", *arguments, "--web")
    assert demo.stdout
    address = next((found[0] for line in demo.stdout if (found := re.search(r"http://\S+", line))), "")
    if not address:
        _, errors = demo.communicate()
        assert demo.returncode == ExitCode.UNREACHABLE, errors
        skip_or_fail(errors)
    try:
        with _browser(address) as chrome:
            yield chrome
    finally:
        demo.terminate()
        demo.communicate()
    dts.leaves_nothing()


def _save_picture(chrome: Chrome, file: Path) -> None:
    screen = {"width": 1600, "height": 900, "deviceScaleFactor": 1, "mobile": False}
    chrome.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", screen)
    # The hint for a second terminal has a path of this machine.
    chrome.execute_script("document.getElementById('terminal').style.display = 'none'")
    at_rest = "return !document.getAnimations().some((animation) => animation instanceof CSSTransition)"
    until(lambda: chrome.execute_script(at_rest), PATIENCE, POLL_INTERVAL)
    taken = chrome.execute_cdp_cmd("Page.captureScreenshot", {"format": "webp", "quality": 80})
    file.write_bytes(base64.b64decode(taken["data"]))


def _shows(chrome: Chrome, selector: str, text: str) -> None:
    script = "return document.querySelector(arguments[0])?.textContent ?? ''"
    until(
        lambda: text in chrome.execute_script(script, selector), PATIENCE, POLL_INTERVAL, what=f"{text!r} in {selector}"
    )


def _cause(chrome: Chrome, kind: str, member: str) -> None:
    _click(chrome, f".node[aria-label={member}]")
    chrome.find_element(By.XPATH, f"//*[@id='menu']/button[code='dts fault {kind} {member}']").click()
    _shows(chrome, f".node[aria-label={member}]:not(.running)", member)


def _click(chrome: Chrome, selector: str) -> None:
    chrome.find_element(By.CSS_SELECTOR, selector).click()
