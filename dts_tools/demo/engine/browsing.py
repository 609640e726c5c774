"""Browse: opens a page of the console in the browser of the person who watches the lesson."""

from dataclasses import dataclass
from urllib.error import URLError
from urllib.request import Request

from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.responses import RecordedResponse
from dts_tools.demo.engine.worlds import World
from dts_tools.lab.http import open_url

WITHIN = 15.0


@dataclass(frozen=True, slots=True)
class Browse:
    """Requests a page like a browser, and stores the answer under `name`."""

    name: str
    path: str

    def command(self, names: ScenarioNames) -> str:
        return f"xdg-open {names.door.url}{self.path}   # token: {names.door.token}"

    def perform(self, world: World, names: ScenarioNames) -> None:
        url = f"{world.api.url}{self.path}"
        names.answers.ask(self.name, self.command(names))
        try:
            with open_url(Request(url, headers={"Accept": "text/html"}), timeout=WITHIN) as answer:  # noqa: S310
                kind = answer.headers.get_content_type()
            names.answers.note(self.name, RecordedResponse(kind))
        except URLError as error:
            names.answers.note(self.name, RecordedResponse(getattr(error, "code", 0)))
        names.show_page(url)
