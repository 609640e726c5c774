"""A task that prints, and its output in a real browser."""

from collections.abc import Iterator
from typing import Any

import pytest
from redis import Redis
from selenium.webdriver import Chrome

from common.domain.attempt import LogChunk
from common.domain.output import TaskOutput
from common.domain.result import Result
from dts_tools.lab.until import until
from stage5_ops.history.archive.opening import Archive
from tests.stage5.console.conftest import ConsoleBackend, MakeApi
from tests.stage5.console.page import PATIENCE, POLL_INTERVAL, Page
from tests.stage5.history.log_search.conftest import ArchivedBackend

VISIBLE = """
const log = document.getElementById("log").getBoundingClientRect();
const isVisible = (box) => box.bottom > log.top && box.top < log.bottom;
const rows = [...document.querySelectorAll("#log .lines > :not(.unseen)")];
return rows.filter((row) => isVisible(row.getBoundingClientRect())).map((row) => row.textContent);
"""
SCROLL = """
const [pixels, done] = arguments;
document.getElementById("log").scrollTop += pixels;
requestAnimationFrame(() => requestAnimationFrame(done));
"""


def numbered(first: int, last: int) -> str:
    return "".join(f"line {number}\n" for number in range(first, last + 1))


class Printer:
    """Starts an attempt, and reports its output as an agent does."""

    def __init__(self, backend: ConsoleBackend, task_id: str) -> None:
        self._backend = backend
        self._held = backend.run(task_id)
        task = backend.store.get(task_id)
        assert task
        self._encoding = task.spec.output_encoding
        self._output = TaskOutput(task.spec.output_limit, encoding=self._encoding)

    def prints(self, text: str, most: int = 2**30) -> None:
        """Beyond the head, only the last `most` bytes are sent."""
        before = self._output.total
        self._output.write(text.encode(self._encoding or "utf-8"))
        chunks = [LogChunk(self._held, *self._output.drain())]
        if head := self._output.full_head():
            chunks.append(LogChunk(self._held, head, "", tail=self._output.newest(max(head, before), most, most)))
        self._backend.store.log(chunks, self._held.agent)

    def ends(self, text: str = "", result: Result | None = None) -> None:
        self._output.write(text.encode(self._encoding or "utf-8"))
        offset, rest = self._output.finish()
        self._backend.ends(self._held, result, rest, offset)


class OutputPage(Page):
    def open(self, path: str) -> None:
        super().open(path)
        self.waits_for("document.querySelector('#log[aria-busy=false]')")

    def waits_for(self, expression: str) -> Any:
        return until(lambda: self.run(f"return {expression}"), PATIENCE, POLL_INTERVAL, what=expression)

    def visible(self) -> list[str]:
        """Return the rows on the screen."""
        return list(self.run(VISIBLE))

    def sees(self, text: str) -> None:
        def is_visible() -> bool:
            assert text in "\n".join(self.visible())
            return True

        until(is_visible, PATIENCE, POLL_INTERVAL, what=f"{text!r} on the screen")

    def scroll(self, pixels: int) -> None:
        self.chrome.execute_async_script(SCROLL, pixels)

    def search(self, text: str, count: str) -> None:
        self.run("document.querySelector('#tools input').value = ''")
        self.type("#tools input", text)
        self.counts(count)

    def counts(self, count: str) -> None:
        self.waits_for(f"document.querySelector('#tools small').textContent === '{count}'")

    def row(self, text: str) -> Any:
        return self.waits_for(f"[...document.querySelectorAll('.log-row')].find((row) => row.textContent === '{text}')")

    def link_to(self, text: str) -> str:
        """Click the number of the row with this text, and return the page's new path."""
        self.run("return arguments[0].firstChild", self.row(text)).click()
        return self.chrome.current_url.removeprefix(self.url)


@pytest.fixture
def backend(redis: Redis, local_archive: Archive) -> ArchivedBackend:
    return ArchivedBackend(redis, local_archive)


@pytest.fixture
def page(chrome: Chrome, make_api: MakeApi) -> Iterator[OutputPage]:
    opened = OutputPage(chrome, make_api())
    yield opened
    complaints = opened.complaints()
    chrome.get("about:blank")
    assert complaints == []
