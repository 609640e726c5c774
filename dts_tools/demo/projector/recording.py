"""Records a demo as one HTML file: the projector's page with everything that it showed."""

import base64
import json
import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager
from importlib.resources import files
from typing import Any

from dts_tools.demo.engine.player import ClaimOutcome
from dts_tools.demo.engine.scenario import Beat, Scenario
from dts_tools.demo.engine.snapshot import SystemSnapshot
from dts_tools.demo.engine.worlds import World
from dts_tools.demo.projector.projector import cables_of, describe_demo
from dts_tools.demo.projector.server import TYPES
from dts_tools.demo.projector.view import ProjectorView
from dts_tools.lab.stages import StageSpec

PAGE = files("dts_tools.demo.projector") / "page"


class Recorder(ProjectorView):
    """A view that keeps all documents. It never waits, but marks the moments at which a live page would."""

    def __init__(
        self, spec: StageSpec, scenario: Scenario, language: str, world: World, observe: Callable[[], SystemSnapshot]
    ) -> None:
        super().__init__(scenario, cables_of(spec), observe, world.members)
        self._about = describe_demo(spec, scenario, language, world) | {"home": ""}
        self._private = {str(world.home or ""): ".dts", world.api.token: "$DTS_API_TOKEN"}
        self._previous: Mapping[str, Any] = {}
        self._changes: list[dict[str, Any]] = []

    @contextmanager
    def watching(self) -> Iterator[None]:
        with super().watching():
            self._mark_stop()
            yield

    def doing(self, command: str, *, hurts: bool) -> None:
        super().doing(command, hurts=hurts)
        if hurts:
            self._mark_stop()

    def judged(self, outcome: ClaimOutcome) -> None:
        super().judged(outcome)
        if outcome.pauses:
            self._mark_stop()

    def closed(self, beat: Beat) -> None:
        super().closed(beat)
        self._mark_stop()

    def html(self) -> str:
        """Return the page, without the demo's folder and token. Call it after `watching` has ended."""
        # The clock counts from the start of this machine.
        begun = self._changes[0]["at"]
        changes = [change | {"at": round(change["at"] - begun, 2)} for change in self._changes]
        recording = json.dumps({"about": self._about, "changes": changes}, separators=(",", ":"))
        for private, public in self._private.items():
            if private:
                escaped = json.dumps(private)[1:-1]
                # A command may itself contain JSON.
                recording = recording.replace(json.dumps(escaped)[1:-1], public).replace(escaped, public)
        return _standalone_page(recording)

    def _mark_stop(self) -> None:
        with self._changed, self.waiting("next"):
            pass

    def _publish(self, document: Mapping[str, Any]) -> None:
        changed = {name: value for name, value in document.items() if (name, value) not in self._previous.items()}
        self._changes.append(changed | {"at": document["at"]})
        self._previous = document


def _standalone_page(recording: str) -> str:
    """Return the page with its files inside: browsers load no modules for a page that was opened from disk."""
    page = (PAGE / "index.html").read_text("utf-8")
    page = re.sub(r'(href|src)="(.+?)"', lambda link: f'{link[1]}="{_data_url(link[2])}"', page)
    modules = {file.name: _data_url(file.name) for file in PAGE.iterdir() if file.name.endswith(".js")}
    # "</script>" in a text must not end the element.
    data = recording.replace("<", r"\u003c")
    scripts = (
        f'<script type="importmap">{json.dumps({"imports": modules})}</script>\n'
        f'<script type="application/json" id="recording">{data}</script>\n'
    )
    return page.replace("<script", scripts + "<script", 1)


def _data_url(name: str) -> str:
    # A data URL has no folder, so modules find each other through the import map.
    content = (PAGE / name).read_bytes().replace(b' from "./', b' from "')
    return f"data:{TYPES[name.rpartition('.')[2]]};charset=utf-8;base64,{base64.b64encode(content).decode()}"
