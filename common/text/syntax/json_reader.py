"""Parses JSON. Keys that occur twice are refused, and errors say what to write."""

import json
import re
from typing import Any

from pydantic_core import from_json

from common.text.phrases import Phrase, phrase
from common.text.syntax.values import TOO_DEEP, BadSyntax, DuplicateKey, TypedFloat

_QUOTE = 'put text in double quotes, like "this"'
_NO_VALUE = Phrase(f"a value is expected here; {_QUOTE}", "json.value")
_ADVICE = {
    "recursion limit": TOO_DEEP,
    "trailing comma": phrase("json.comma", "remove the comma after the last item"),
    "trailing characters": "more text follows the end of the document; remove it, or put all items into one list",
    "EOF while parsing a string": 'a text is not closed; add the missing "',
    "EOF": phrase("json.end", "the document ends too early; close each {{ with }} and each [ with ]"),
    "key must be": phrase("json.key", 'put the key in double quotes, like "content"'),
    "expected `:`": "put a colon between the key and its value",
    "expected `,`": 'a comma or a closing bracket is missing; a quote inside a text is written \\"',
    "control character": 'a text has a line break or a tab; write \\n or \\t, or add the missing "',
    "invalid escape": "write a backslash inside a text twice, like C:\\\\data",
    "escape": "a \\u escape is only half of a character; write the character itself",
    "out of range": "the number is too long",
    "number": f"write a number like 8 or 0.5, or {_QUOTE}",
}
"""By a part of the parser's own message, in the order in which they are tried."""
_ADVICE_AT = {
    ("/", "#"): "JSON has no comments; remove it",
    ("`",): "remove the Markdown fence ```",
    ("'", "“", "”", "‘", "’"): phrase("json.quotes", 'JSON needs straight double quotes, like "this"'),
    ("，", "：", "\xa0", "\u3000"): phrase("json.ascii", "write commas, colons and blanks in ASCII"),
}
"""By the character at which the parser stopped."""
_TOKEN = re.compile(r'("(?:[^"\\]++|\\.)*+")(\s*+:)?|[{}]')
_NEXT_PART = re.compile(r"[\s,:]*+(?![]}])")
_skip = json.JSONDecoder().raw_decode


def load_json(text: bytes | str) -> Any:
    """Parse untrusted JSON; bytes must be UTF-8. Numbers with a fraction keep their text. Raises BadSyntax."""
    try:
        data = text if isinstance(text, bytes) else text.encode()
    except UnicodeEncodeError as error:
        raise BadSyntax(error.object.count("\n", 0, error.start) + 1, "it is not valid unicode; use UTF-8") from None
    try:
        # Unlike Python's parser, this one limits the depth and refuses half characters.
        from_json(data)
    except ValueError as error:
        raise _explained(str(error), data) from None
    return parse_with_unique_keys(text)


def parse_with_unique_keys(valid: bytes | str) -> Any:
    """Parse JSON that is known to be valid. Raises DuplicateKey."""
    text = valid if isinstance(valid, str) else valid.decode()
    try:
        return _DECODER.raw_decode(text.lstrip())[0]
    except KeyError:
        raise _duplicate(text) from None


def split_json(valid: str) -> list[str]:
    """Return the items of a list, or the keys and values of an object in turn, each as it was typed."""
    parts, at = [], len(valid) - len(valid.lstrip()) + 1
    while found := _NEXT_PART.match(valid, at):
        at = _skip(valid, found.end())[1]
        parts.append(valid[found.end() : at])
    return parts


def _object(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    found = dict(pairs)
    if len(found) < len(pairs):
        raise KeyError
    return found


_DECODER = json.JSONDecoder(object_pairs_hook=_object, parse_float=TypedFloat)


def _duplicate(text: str) -> DuplicateKey:
    """Find the first key that occurs twice. The parser does not report positions."""
    objects: list[dict[str, int]] = []
    for token in _TOKEN.finditer(text):
        if token[0] == "{":
            objects.append({})
        elif token[0] == "}":
            objects.pop()
        elif token[2]:
            key = json.loads(token[1])
            first = objects[-1].setdefault(key, token.start())
            if first != token.start():
                return DuplicateKey(key, text.count("\n", 0, token.start()) + 1, text.count("\n", 0, first) + 1)
    raise AssertionError("the parser has seen a key twice")


def _explained(message: str, data: bytes) -> BadSyntax:
    position = re.search(r"line (\d+) column (\d+)$", message)
    number, column = (int(position[1]), max(int(position[2]), 1)) if position else (1, 1)
    line = b"".join(data.split(b"\n", number)[number - 1 : number])
    # The parser counts bytes.
    before, rest = line[: column - 1].decode(errors="ignore"), line[column - 1 : column + 3].decode(errors="ignore")
    advice = next((text for part, text in _ADVICE.items() if part in message), _NO_VALUE)
    if not message.startswith(("EOF", "invalid escape")):
        advice = next((text for signs, text in _ADVICE_AT.items() if rest.startswith(signs)), advice)
    return BadSyntax(number, advice, len(before) + 1)
