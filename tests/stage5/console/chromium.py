"""A real browser: headless Chromium with a new profile."""

import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from selenium.webdriver import Chrome, ChromeOptions, ChromeService

from dts_tools.lab.errors import MissingServer

CHROMIUM, DRIVER = Path("/usr/bin/chromium"), Path("/usr/bin/chromedriver")
SHELL = Path("/usr/lib/chromium/chromium-headless-shell")
"""The same engine without the browser's own windows, which take as much processor time as our pages."""
FLAGS = (
    *("--headless", "--no-sandbox", "--disable-gpu", "--disable-quic", "--disable-dev-shm-usage"),
    *("--no-first-run", "--disable-background-networking", "--disable-component-update", "--disable-sync"),
    *("--no-default-browser-check", "--disable-extensions", "--hide-scrollbars", "--force-prefers-reduced-motion"),
    # Disable the lookup of other hosts, because pages must not load anything from them.
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE localhost, EXCLUDE 127.0.0.1",
)


@contextmanager
def chromium(*, size: str = "1280,900", language: str = "en", flags: Sequence[str] = ()) -> Iterator[Chrome]:
    """Start a browser, whose `flags` override the usual ones. Raises MissingServer if it is not installed."""
    binary = SHELL if SHELL.exists() else CHROMIUM
    if not (binary.exists() and DRIVER.exists()):
        raise MissingServer("no Chromium is here; apt install chromium-headless-shell chromium-driver")
    with tempfile.TemporaryDirectory(prefix="dts-chromium") as profile:
        options = ChromeOptions()
        options.binary_location = str(binary)
        if binary == SHELL:
            options.set_capability("browserName", "chrome-headless-shell")
        for flag in (
            *FLAGS,
            f"--user-data-dir={profile}",
            f"--window-size={size}",
            f"--lang={language}",
            f"--accept-lang={language}",
            *flags,
        ):
            options.add_argument(flag)
        options.add_experimental_option("prefs", {"intl.accept_languages": language})
        options.set_capability("goog:loggingPrefs", {"browser": "ALL"})
        browser = Chrome(options, ChromeService(str(DRIVER)))
        try:
            yield browser
        finally:
            browser.quit()
