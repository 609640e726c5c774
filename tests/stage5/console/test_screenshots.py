"""The pictures of the console in the README and the manual. `make pictures` replaces them."""

import base64
import os
import re
from collections.abc import Iterator
from pathlib import Path

import pytest
from selenium.webdriver import Chrome

from dts_tools.lab.until import until
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page
from tests.stage5.console.sample_system import sample_console

pytestmark = pytest.mark.long

DOCS = Path(__file__).parents[3] / "docs"
FOLDER = os.environ.get("DTS_PICTURES")
"""Where to store all pictures. Without it, one picture shows that they can be made."""
LARGEST = 100_000
"""How many bytes a picture may have."""
PICTURES = {
    "jobs": ("/jobs", "en", "light"),
    "overview": ("/", "en", "light"),
    "plan": ("/repairs/new", "en", "light"),
    "job": ("/jobs/payout", "en", "light"),
    "run": ("/jobs/release/runs/2", "en", "light"),
    "editor-dark": ("/jobs/release/edit", "en", "dark"),
    "overview-zh": ("/", "zh-CN", "light"),
}
"""The name of each picture: path, language, and colour scheme."""


def test_the_manual_shows_all_pictures() -> None:
    text = (DOCS / "console.md").read_text()
    response = set(re.findall(r"\]\(images/console-([\w-]+)\.webp\)", text))
    stored = {one.stem.removeprefix("console-"): one.stat().st_size for one in DOCS.glob("images/console-*")}
    assert response == set(stored) == set(PICTURES)
    assert max(stored.values()) <= LARGEST


@pytest.fixture
def console(chrome: Chrome, monkeypatch: pytest.MonkeyPatch) -> Iterator[str]:
    # A busy machine must not look like an outage.
    monkeypatch.setattr("stage5_ops.console.caching_service.WITHIN", PATIENCE)
    with sample_console(days=16) as api:
        yield Page(chrome, api).url


def test_the_pictures_can_be_made(console: str, chrome: Chrome) -> None:
    for name in PICTURES if FOLDER else ["run"]:
        picture = take_picture(chrome, console, *PICTURES[name])
        assert 5000 < len(picture) <= LARGEST, name
        if FOLDER:
            Path(FOLDER, f"console-{name}.webp").write_bytes(picture)


def take_picture(chrome: Chrome, console: str, path: str, language: str, scheme: str) -> bytes:
    colours = {"name": "prefers-color-scheme", "value": scheme}
    chrome.execute_cdp_cmd("Emulation.setEmulatedMedia", {"features": [colours]})
    screen = {"width": 1180, "height": 800, "deviceScaleFactor": 1, "mobile": False}
    chrome.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", screen)
    chrome.get(f"{console}/language?to={language}")
    chrome.get(console + path)
    assert chrome.execute_script("return document.documentElement.lang") == language
    live = "return !document.querySelector('.stale, #pulse:not([data-how=live])')"
    until(lambda: chrome.execute_script(live), PATIENCE, POLL_INTERVAL)
    chrome.execute_script("document.querySelector('.save-bar')?.style.setProperty('position', 'static')")
    height = chrome.execute_script("return Math.ceil(document.querySelector('main').getBoundingClientRect().bottom)")
    # The output of a run grows with the window, so a taller window would not show the end of its page.
    whole = {"clip": {"x": 0, "y": 0, "width": screen["width"], "height": height, "scale": 1}}
    options = {"format": "webp", "quality": 80, "captureBeyondViewport": True}
    return base64.b64decode(chrome.execute_cdp_cmd("Page.captureScreenshot", options | whole)["data"])


def test_the_timeline_has_local_times_in_its_tooltips(console: str, chrome: Chrome) -> None:
    chrome.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": "Asia/Kolkata"})
    try:
        tooltip = """return document.querySelector('[data-key="job:import-prices"] circle title')?.textContent"""
        chrome.get(console)
        assert until(lambda: chrome.execute_script(tooltip), PATIENCE, POLL_INTERVAL).endswith(":45")
    finally:
        chrome.execute_cdp_cmd("Emulation.setTimezoneOverride", {"timezoneId": ""})
