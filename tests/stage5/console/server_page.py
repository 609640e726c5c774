"""The console of a real `dts server` in a real browser."""

from selenium.webdriver import Chrome
from selenium.webdriver.common.keys import Keys

from dts_tools.lab.until import until
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page


class ServerPage(Page):
    """A user who has logged in with a token, through the form."""

    def __init__(self, chrome: Chrome, url: str, token: str) -> None:
        self.chrome, self.url = chrome, url
        self.open("/login")
        self.type("#token", token, Keys.ENTER)
        self.arrives_at("/")

    def arrives_at(self, *paths: str) -> str:
        """Wait until the browser has left a form for one of these paths, or one below it. Returns the address."""

        def has_arrived() -> bool:
            path = self.chrome.current_url.removeprefix(self.url)
            return any(path == wanted or path.startswith(f"{wanted}/") for wanted in paths)

        until(has_arrived, PATIENCE, POLL_INTERVAL, what=f"one of the pages {paths}")
        return self.chrome.current_url
