"""Decides whether words that are only a name in JSON or XML stand for a good answer.

If any place with that name is doubtful, they don't.
"""

import re
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any
from xml.parsers import expat

_NO = re.compile(r"|0+(\.0+)?|-[\d.]+|false|f|no|n|off|null|nil|none|undefined|nan|fail(ed|ure)?|error|否|失败")
_COMPLAINT = re.compile(r"error|(?<!de)fault|exception|fail|invalid|missing|violation", re.IGNORECASE)
"""Such a part of an answer lists what is wrong, as in `{"errors": {"orderId": ["is required"]}}`."""
_HTML_TAGS = re.compile(
    r"html|head|body|meta|link|script|style|template|div|span|p|a|b|i|br|hr|pre|h[1-6]|font|center|strong|em|img|svg"
    r"|form|input|button|label|select|table|tr|td|ul|ol|li|main|section|article|header|footer|nav|iframe|noscript"
)
_NAMING_ATTRIBUTES = ("name", "key")
"""As in `<property name="success" value="false"/>`."""


def json_denies(documents: list[Any], has_words: Callable[[str], bool]) -> bool:
    """Return whether a key has the words, and its value says no or is part of a complaint."""
    pending = [(document, False) for document in documents]
    while pending:
        value, is_complaint = pending.pop()
        if isinstance(value, list):
            pending += ((item, is_complaint) for item in value)
        for key, inner in value.items() if isinstance(value, dict) else ():
            if has_words(key) and (is_complaint or _says_no(inner)):
                return True
            pending.append((inner, is_complaint or bool(_COMPLAINT.search(key))))
    return False


def xml_affirms(answer: str, words: str, has_words: Callable[[str], bool]) -> bool:
    """Return whether the answer is XML but not HTML, its tags have the words, and none of those tags says no."""
    search = _Search(words, has_words)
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


def _says_no(value: Any) -> bool:
    """Return whether a value is false, null, 0, negative, empty, or a usual spelling of these."""
    if isinstance(value, str):
        return bool(_NO.fullmatch(value.strip().lower()))
    return not value


def _refuse_entity(*_: object) -> None:
    raise ValueError("entities can expand a small answer to any size")


@dataclass(slots=True)
class _Element:
    """An element whose end has not been read yet."""

    is_named: bool
    is_complaint: bool
    has_children: bool = False
    texts: list[str] = field(default_factory=list)


class _Search:
    """Collects for each place that has the words whether it is good."""

    def __init__(self, words: str, has_words: Callable[[str], bool]) -> None:
        self.verdicts: set[bool] = set()
        self._words = words
        self._has_words = has_words
        self._open: list[_Element] = []

    def start(self, tag: str, attributes: Mapping[str, str]) -> None:
        is_complaint = bool(_COMPLAINT.search(tag))
        if self._open:
            self._open[-1].has_children = True
            is_complaint |= self._open[-1].is_complaint
        elif _HTML_TAGS.fullmatch(tag.lower()):
            raise ValueError("a page or a part of one can be well-formed XML too")
        for name, value in attributes.items():
            if name.startswith("xmlns"):
                continue
            if self._has_words(name):
                self.verdicts.add(not (is_complaint or _says_no(value)))
            elif self._has_words(value):
                self.verdicts.add(not is_complaint and value.strip() == self._words)
        names = [tag, *(attributes.get(name, "") for name in _NAMING_ATTRIBUTES)]
        is_named = any(map(self._has_words, names))
        self._open.append(_Element(is_named, is_complaint, texts=[attributes.get("value", "")]))

    def add_text(self, text: str) -> None:
        self._open[-1].texts.append(text)

    def end(self, tag: str) -> None:
        element = self._open.pop()
        if element.is_named:
            # An empty element with such a name is how SOAP answers a call that returns nothing.
            has_data = element.has_children or tag.endswith("Response") or not _says_no("".join(element.texts))
            self.verdicts.add(has_data and not element.is_complaint)
