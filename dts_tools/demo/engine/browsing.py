"""Acts that request pages of the console."""

import re
from dataclasses import dataclass
from http.client import HTTPException
from http.cookiejar import CookieJar
from urllib.parse import urlencode, urlsplit
from urllib.request import Request

from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.responses import RecordedResponse
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.http import open_url

WITHIN = 15.0


@dataclass(frozen=True, slots=True)
class Browse:
    """Requests a page like a browser, and stores the answer under `name`. It also opens the page for the viewer."""

    name: str
    path: str

    def command(self, names: ScenarioNames) -> str:
        return f"python -m webbrowser {names.door.url}{self.path}   # token: {names.door.token}"

    def perform(self, world: World, names: ScenarioNames) -> None:
        url = f"{world.api.url}{self.path}"
        names.answers.ask(self.name, self.command(names))
        try:
            with open_url(Request(url, headers={"Accept": "text/html"}), timeout=WITHIN) as answer:  # noqa: S310
                kind = answer.headers.get_content_type()
            names.answers.note(self.name, RecordedResponse(kind))
        except (OSError, HTTPException) as error:
            names.answers.note(self.name, RecordedResponse(getattr(error, "code", 0)))
        names.show_page(url)


@dataclass(frozen=True, slots=True)
class LogIn:
    """Logs in to the console with the API's token, and opens a page. Its path, or an error, is stored under `name`."""

    name: str
    path: str

    def command(self, names: ScenarioNames) -> str:
        return f"python -m webbrowser {names.door.url}{self.path}   # after the login"

    def perform(self, world: World, names: ScenarioNames) -> None:
        names.answers.ask(self.name, self.command(names))
        url, cookies = f"{world.api.url}/login", CookieJar()
        headers = {"Accept": "text/html", "Origin": world.api.url}
        try:
            with open_url(Request(url, headers=headers), WITHIN, cookies) as answer:  # noqa: S310
                keys = re.findall(r'name="form_key" value="([^"]*)"', answer.read().decode())
            form = {"form_key": keys[0] if keys else "", "token": world.api.token, "back": self.path}
            with open_url(Request(url, urlencode(form).encode(), headers), WITHIN, cookies) as answer:  # noqa: S310
                names.answers.note(self.name, RecordedResponse(urlsplit(answer.url).path))
        except (OSError, HTTPException) as error:
            names.answers.note(self.name, RecordedResponse(getattr(error, "code", 0)))
