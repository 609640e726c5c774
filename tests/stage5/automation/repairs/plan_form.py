"""The page of a plan, as a browser without scripts shows and sends it."""

import html
import re
from collections import defaultdict
from dataclasses import dataclass
from typing import Any

from tests.stage5.console.conftest import Browser, PageResponse


@dataclass
class Field:
    name: str
    value: str
    is_sent: bool


def _text(markup: str) -> str:
    return " ".join(html.unescape(re.sub("<[^>]+>", "", markup)).split())


def _fields(markup: str) -> list[Field]:
    found = re.findall(r'<input type="(hidden|checkbox)" name="([^"]+)"(?: value="([^"]*)")?( checked)?', markup)
    return [Field(name, value or "on", kind == "hidden" or bool(checked)) for kind, name, value, checked in found]


class PlanForm:
    def __init__(self, browser: Browser, page: str) -> None:
        self._browser = browser
        self.page = page
        self.text = _text(page.partition("</header>")[2])
        self._fields = _fields(page.partition('id="plan"')[2].partition("</form>")[0])
        self._groups = re.findall(r"<li data-kind=.*?</details>", page, re.DOTALL)

    @classmethod
    def at(cls, browser: Browser, query: str = "") -> PlanForm:
        answer = browser.get(f"/repairs/new?{query}")
        assert answer.status == 200
        return cls(browser, answer.text)

    def groups(self) -> dict[str, list[str]]:
        """Return rows like `[x] pay 2026-06-01 eu` by the headings of their groups. `-` has no checkbox."""
        return {self._heading(group): list(map(self._summary, self._rows(group))) for group in self._groups}

    def row_text(self, *words: str) -> str:
        return _text(self._row(words))

    def click_group(self, heading: str) -> None:
        (group,) = (group for group in self._groups if self._heading(group) == heading)
        self._click(_fields(group)[0], position=0)

    def click_row(self, *words: str) -> None:
        self._click(_fields(self._row(words))[0], position=-1)

    def send(self, path: str = "/repairs", **options: Any) -> PageResponse:
        form = defaultdict(list)
        for field in self._fields:
            if field.is_sent and field.name != "form_key":
                form[field.name].append(field.value)
        return self._browser.post(path, **(form | options))

    def _click(self, box: Field, position: int) -> None:
        """A group with one row has the same field as that row, and comes first."""
        field = [field for field in self._fields if (field.name, field.value) == (box.name, box.value)][position]
        field.is_sent = not field.is_sent

    def _row(self, words: tuple[str, ...]) -> str:
        rows = (row for group in self._groups for row in self._rows(group))
        (row,) = (row for row in rows if set(words) <= set(self._summary(row).split()))
        return row

    @staticmethod
    def _heading(group: str) -> str:
        found = re.findall(r'<summary><b>(.*?)</b>|class="text wrong-text">(.*?)</span>', group)
        return ": ".join(_text(title or error) for title, error in found)

    @staticmethod
    def _rows(group: str) -> list[str]:
        return [row for row in group.partition("</summary>")[2].split("</li>") if 'class="name' in row]

    @staticmethod
    def _summary(row: str) -> str:
        boxes = _fields(row)
        tick = "-" if not boxes else "[x]" if boxes[0].is_sent else "[]"
        (job,) = re.findall(r'class="name text"[^>]*>([\w-]+)', row)
        return " ".join([tick, job, *re.findall(r'class="pair">(?:day|region)=([^<]+)', row)])
