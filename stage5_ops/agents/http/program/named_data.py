"""Decides whether words that are only a name in JSON or XML stand for a good answer. Internal."""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from xml.parsers import expat

_NO = re.compile(r"|-?0+(\.0+)?|-1|false|f|no|n|off|null|nil|none|undefined|nan|fail(ed|ure)?|error|否|失败")
_HTML_TAGS = re.compile(
    r"html|head|body|meta|link|script|style|template|div|span|p|a|b|i|br|hr|pre|h[1-6]|font|center|strong|em|img|svg"
    r"|form|input|button|label|select|table|tr|td|ul|ol|li|main|section|article|header|footer|nav|iframe|noscript"
)
_NAMING_ATTRIBUTES = ("name", "key")
"""As in `<property name="success" value="false"/>`."""


def says_no(value: Any) -> bool:
    """Return whether a value is false, null, 0, empty, or a usual spelling of these."""
    if isinstance(value, str):
        return bool(_NO.fullmatch(value.strip().lower()))
    return not value


def xml_affirms(answer: str, has_words: Callable[[str], bool]) -> bool:
    """Return whether the answer is XML but not HTML, its tags have the words, and none of those tags says no."""
    search = _Search(has_words)
    parser = expat.ParserCreate()
    parser.buffer_text = True
    parser.StartElementHandler = search.start
    parser.EndElementHandler = search.end
    parser.CharacterDataHandler = search.add_text
    parser.EntityDeclHandler = _refuse_entity
    try:
        parser.Parse(answer.strip(), True)
    except (expat.ExpatError, ValueError):
        return False
    return search.verdicts == {True}


def _refuse_entity(*_: object) -> None:
    raise ValueError("entities can expand a small answer to any size")


@dataclass(slots=True)
class _NamedElement:
    """An unfinished element whose name has the words."""

    depth: int
    texts: list[str] = field(default_factory=list)


class _Search:
    """Collects for each place that has the words whether it is good."""

    def __init__(self, has_words: Callable[[str], bool]) -> None:
        self.verdicts: set[bool] = set()
        self._has_words = has_words
        self._depth = 0
        self._named: list[_NamedElement] = []

    def start(self, tag: str, attributes: Mapping[str, str]) -> None:
        if not self._depth and _HTML_TAGS.fullmatch(tag.lower()):
            raise ValueError("a page or a part of one can be well-formed XML too")
        self._depth += 1
        for name, value in attributes.items():
            if name.startswith("xmlns"):
                continue
            if self._has_words(name):
                self.verdicts.add(not says_no(value))
            elif self._has_words(value):
                self.verdicts.add(True)
        names = [tag, *(attributes.get(name, "") for name in _NAMING_ATTRIBUTES)]
        if any(map(self._has_words, names)):
            self._named.append(_NamedElement(self._depth, [attributes.get("value", "")]))
            self.verdicts.add(attributes.get("xsi:nil") != "true")

    def add_text(self, text: str) -> None:
        if element := self._current():
            element.texts.append(text)

    def end(self, _tag: str) -> None:
        if element := self._current():
            self._named.pop()
            # An empty element is how SOAP answers a call that returns nothing.
            if text := "".join(element.texts).strip():
                self.verdicts.add(not says_no(text))
        self._depth -= 1

    def _current(self) -> _NamedElement | None:
        is_named = self._named and self._named[-1].depth == self._depth
        return self._named[-1] if is_named else None
