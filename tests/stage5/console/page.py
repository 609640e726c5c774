"""A page of the console in a real browser."""

from collections.abc import Callable
from typing import Any

from selenium.common import (
    ElementNotInteractableException,
    NoSuchElementException,
    StaleElementReferenceException,
    WebDriverException,
)
from selenium.webdriver import Chrome
from selenium.webdriver.common.by import By

from dts_tools.lab.until import until
from tests.stage5.console.conftest import ConsoleApp

PATIENCE = 30.0
"""The time limit in seconds, because other tests may run at the same time."""
POLL_INTERVAL = 0.1
"""Seconds between two looks. Each takes time that the browser needs."""
TEXT = """
const found = document.querySelector(arguments[0]);
return found && found.checkVisibility() ? found.innerText : "";
"""
REPLACED = (StaleElementReferenceException, NoSuchElementException, ElementNotInteractableException)


class Page:
    """The view and the actions of a user.

    The console replaces parts of an open page. So each step searches its element again, and repeats that if it was
    replaced meanwhile.
    """

    def __init__(self, chrome: Chrome, api: ConsoleApp) -> None:
        self.chrome, self.url = chrome, api.serve()
        if api.token:
            name, value = api.admin_cookie()
            chrome.execute_cdp_cmd("Network.setCookie", {"name": name, "value": value, "url": self.url})
        # Requests of the previous page belong to the previous test.
        chrome.get("about:blank")
        chrome.get_log("browser")  # type: ignore[no-untyped-call]

    def resize(self, width: int, height: int = 900) -> None:
        screen = {"width": width, "height": height, "deviceScaleFactor": 1, "mobile": False}
        self.chrome.execute_cdp_cmd("Emulation.setDeviceMetricsOverride", screen)

    def open(self, path: str) -> None:
        self.chrome.get(self.url + path)

    def text(self, selector: str) -> str:
        """Return the visible text of the first matching element, or ''."""
        return str(self.run(TEXT, selector))

    def shows(self, selector: str, text: str) -> None:
        """Wait until the element contains this text."""

        def response() -> bool:
            try:
                seen = self.text(selector)
            except WebDriverException as error:
                raise AssertionError(f"the browser is loading another page: {error.msg}") from error
            assert text in seen, seen
            return True

        until(response, PATIENCE, POLL_INTERVAL, what=f"{text!r} in {selector}")

    def click(self, selector: str) -> None:
        self._do(selector, "click")

    def type(self, selector: str, *keys: str) -> None:
        """Type into the element, once it exists."""
        self._do(selector, "send_keys", *keys)

    def press(self, *keys: str) -> None:
        """Press keys in the focused element."""
        self._try(lambda: self.chrome.switch_to.active_element.send_keys(*keys), "the focused element")

    def run(self, script: str, *args: Any) -> Any:
        return self.chrome.execute_script(script, *args)

    def complaints(self) -> list[dict[str, Any]]:
        """Return errors of the browser: failed scripts, and violations of the page's security policy."""
        found: list[dict[str, Any]] = self.chrome.get_log("browser")  # type: ignore[no-untyped-call]
        return [one for one in found if one["level"] in ("SEVERE", "WARNING")]

    def _do(self, selector: str, deed: str, *args: str) -> None:
        self._try(lambda: getattr(self.chrome.find_element(By.CSS_SELECTOR, selector), deed)(*args), selector)

    @staticmethod
    def _try(act: Callable[[], object], what: str) -> None:
        def done() -> bool:
            try:
                act()
            except REPLACED as error:
                raise AssertionError(error.msg) from error
            return True

        until(done, PATIENCE, POLL_INTERVAL, what=what)
