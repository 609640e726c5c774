"""Builds values from the events of PyYAML's parser.

PyYAML's own loader drops the first of two equal keys, ignores the tag `!`, reads `no` as false and `10:30` as 630, and
has no limits.
"""

import re
from collections.abc import Callable, Iterator
from dataclasses import dataclass
from typing import Any

import yaml

from common.text.phrases import Phrase, phrase
from common.text.syntax.values import MAX_DEPTH, TOO_DEEP, BadSyntax, DuplicateKey, LocatedMapping, UnquotedScalar
from common.text.syntax.yaml_hints import QUOTE, TAG, Path, YamlSource

MAX_VALUES, MAX_TEXT = 500_000, 10_000_000
"""How many keys and values a file may have, and how many characters in them, with all aliases expanded."""
_MAX_STEPS = 1000
"""The limit of a workflow. It is also checked here, because reading 50,000 steps takes a second."""
_PATHS_OF_STEPS = (("tasks",), ("workflow", "tasks"))
_MEANINGS: tuple[tuple[re.Pattern[str], Callable[[str], Any]], ...] = (
    (re.compile(r"|~|null|Null|NULL"), lambda _: None),
    (re.compile(r"true|True|TRUE|false|False|FALSE"), lambda text: text.lower() == "true"),
    (re.compile(r"[-+]?(?:0|[1-9][0-9]{0,4000})"), int),
    (re.compile(r"[-+]?[0-9]+\.[0-9]*(?:[eE][-+]?[0-9]+)?"), float),
)
"""The only scalars without quotes that can be something other than text."""
_STANDARD = "tag:yaml.org,2002:"
_TAGS = {f"{_STANDARD}{name}" for name in ("str", "int", "float", "bool", "null", "map", "seq")}


def parse_yaml(text: str) -> list[Any]:
    """Return the documents that are not empty, with `LocatedMapping` and `UnquotedScalar`. Raises BadSyntax."""
    if text[:100].lstrip().upper().startswith("BEGIN:VCALENDAR"):
        advice = "it is an iCalendar file; import it with `dts calendar import NAME --file FILE`"
        raise BadSyntax(1, phrase("yaml.ics", advice))
    source = YamlSource(text)
    try:
        try:
            # The parser in C is ten times as fast, but PyYAML can be installed without it.
            return _Builder(source, getattr(yaml, "CSafeLoader", yaml.SafeLoader)).documents()
        except yaml.scanner.ScannerError as error:
            if "unexpected ':'" not in str(error.problem):
                raise
            # Only the parser in Python accepts `{needs:[a]}`.
            return _Builder(source, yaml.SafeLoader).documents()
    except yaml.MarkedYAMLError as error:
        raise source.explained(error) from None


@dataclass(frozen=True, slots=True)
class _Anchored:
    """A value with an anchor, and what each alias of it adds to the document."""

    value: Any
    values: int
    characters: int
    depth: int


class _Builder:
    """Reads one file. Aliases share the value of their anchor, so counting their size takes no time."""

    def __init__(self, source: YamlSource, parser: Any) -> None:
        self._source = source
        self._events: Iterator[Any] = yaml.parse(source.text, parser)
        self._anchors: dict[str, _Anchored] = {}
        self._unused: dict[str, int] = {}
        """The lines of anchors that may be the first word of a text, until an alias uses them."""
        self._deferred_error: BadSyntax | None = None
        """The first value that YAML changes. It is raised last, because an error of the parser may be its cause."""
        self._values = self._characters = self._deepest = 0

    def documents(self) -> list[Any]:
        found = []
        for event in self._events:
            if isinstance(event, yaml.DocumentStartEvent):
                self._anchors.clear()
                found.append(self._value(next(self._events), ()))
                for line in self._unused.values():
                    raise BadSyntax(
                        line,
                        Phrase(f"YAML reads a word with & as an anchor, which nothing uses; {QUOTE}", "yaml.anchor"),
                    )
        if self._deferred_error:
            raise self._deferred_error
        return [document for document in found if not (isinstance(document, UnquotedScalar) and document.value is None)]

    def _value(self, event: Any, path: Path) -> Any:
        line = event.start_mark.line + 1
        if isinstance(event, yaml.AliasEvent):
            return self._alias(str(event.anchor), line, len(path))
        if event.tag is not None and event.tag not in _TAGS:
            raise BadSyntax(line, TAG)
        if event.anchor is None:
            return self._node(event, path)
        if event.anchor in self._anchors:
            raise BadSyntax(
                line,
                Phrase(
                    f"the anchor &{event.anchor[:50]} occurs twice; rename one", "yaml.anchor-twice", event.anchor[:50]
                ),
            )
        values, characters, deepest, self._deepest = self._values, self._characters, self._deepest, 0
        value = self._node(event, path)
        sizes = self._values - values, self._characters - characters, self._deepest - len(path)
        self._anchors[event.anchor] = _Anchored(value, *sizes)
        self._deepest = max(self._deepest, deepest)
        if isinstance(event, yaml.ScalarEvent) and not event.style and not (path and path[0].startswith("x-")):
            self._unused[event.anchor] = line
        return value

    def _alias(self, anchor: str, line: int, depth: int) -> Any:
        if anchor not in self._anchors:
            advice = Phrase(
                f"YAML reads a word with * as an alias, but no value above has that anchor; if it is text, {QUOTE}",
                "yaml.alias",
            )
            raise BadSyntax(line, advice)
        known = self._anchors[anchor]
        self._unused.pop(anchor, None)
        self._count(line, known.values, known.characters, depth + known.depth)
        return known.value

    def _count(self, line: int, values: int, characters: int, depth: int) -> None:
        self._values += values
        self._characters += characters
        self._deepest = max(self._deepest, depth)
        if depth > MAX_DEPTH:
            raise BadSyntax(line, TOO_DEEP)
        if self._values > MAX_VALUES or self._characters > MAX_TEXT:
            raise BadSyntax(
                line,
                Phrase(
                    f"with its aliases expanded, the file has more than {MAX_VALUES:,} values or "
                    f"{MAX_TEXT:,} characters; "
                    "use fewer aliases, or split the file",
                    "yaml.expanded",
                ),
            )

    def _node(self, event: Any, path: Path) -> Any:
        line = event.start_mark.line + 1
        if isinstance(event, yaml.ScalarEvent):
            self._count(line, 1, len(event.value), len(path))
            try:
                self._source.check_scalar(event, path)
            except BadSyntax as deferred_error:
                self._deferred_error = self._deferred_error or deferred_error
            return _scalar(event)
        self._count(line, 1, 0, len(path) + 1)
        if isinstance(event, yaml.MappingStartEvent):
            return self._mapping(path, flow=bool(event.flow_style))
        items = []
        while not isinstance(item := next(self._events), yaml.SequenceEndEvent):
            items.append(self._value(item, (*path, "-")))
        self._source.check_list(event, items, path)
        return items

    def _mapping(self, path: Path, *, flow: bool) -> LocatedMapping:
        found = LocatedMapping()
        while not isinstance(event := next(self._events), yaml.MappingEndEvent):
            line, key = event.start_mark.line + 1, self._value(event, (*path, "?"))
            if not isinstance(key, str | UnquotedScalar):
                raise BadSyntax(
                    line, Phrase(f"YAML reads the brackets as a key; if they are text, {QUOTE}", "yaml.key")
                )
            key = str(key)
            self._source.check_key(event, key, flow=flow)
            if key in found:
                raise DuplicateKey(key, line, found.lines[key], _duplicate_key_hint(key, path))
            if len(found) > _MAX_STEPS and path in _PATHS_OF_STEPS:
                english = "a workflow has 1 to {} tasks; split it into jobs, or use `forEach`"
                raise BadSyntax(line, phrase("yaml.many-steps", english, f"{_MAX_STEPS:,}"))
            found[key], found.lines[key] = self._value(next(self._events), (*path, key)), line
        return _merged(found) if "<<" in found else found


def _scalar(event: Any) -> str | UnquotedScalar:
    text: str = event.value
    if event.tag != f"{_STANDARD}str" and (event.tag or not event.style):
        for pattern, meaning in _MEANINGS:
            if pattern.fullmatch(text):
                return UnquotedScalar(text, meaning(text))
    return text


def _merged(mapping: LocatedMapping) -> LocatedMapping:
    """Replace the key `<<` by the keys of its mappings. The mapping's own keys win, then those of earlier ones."""
    given, merged = mapping.pop("<<"), LocatedMapping()
    for other in [*reversed(given if isinstance(given, list) else [given]), mapping]:
        if not isinstance(other, LocatedMapping):
            raise BadSyntax(
                mapping.lines["<<"], phrase("yaml.merge", "<< takes the alias of a mapping, like <<: *defaults")
            )
        merged.update(other)
        merged.lines.update(other.lines)
    return merged


def _duplicate_key_hint(key: str, path: Path) -> str:
    if key == "<<":
        return phrase("yaml.merges", "write both aliases in one list, like <<: [*a, *b]")
    if not path and key not in ("tasks", "workflowId"):
        return phrase("yaml.next", "remove one or, if the next schedule starts here, put a line with --- before it")
    return phrase("syntax.rename", "remove or rename one")
