"""Reads files that people write, in JSON or YAML. Every command that takes such a file uses this module."""

import re
from collections.abc import Iterable
from typing import IO, Any

import yaml

from common.text.decoding import decode_text
from common.text.errors import BadText
from common.text.phrases import Phrase
from common.text.syntax.json_reader import load_json
from common.text.syntax.values import BadSyntax, DuplicateKey, to_plain
from common.text.syntax.yaml_reader import parse_yaml
from common.text.yaml_writer import ScriptDumper
from dts_client.errors import Rejected

MAX_FILE = 10_000_000
"""The largest file, in bytes."""
_TOO_LARGE = f"is larger than {MAX_FILE:,} bytes; split it, or put large data into files that the tasks read"
_LIKE_JSON = re.compile(r'[\s\[]*+(\{\s*+)?+("|//|/\*|$)')


def read_file(file: IO[bytes]) -> tuple[str, str]:
    """Return the text of an open file, and its name for messages. Raises BadText, also if the file is endless."""
    name = str(getattr(file, "name", "<stdin>"))
    name = "standard input" if name == "<stdin>" else name
    data = file.read(MAX_FILE + 1)
    if len(data) > MAX_FILE:
        raise BadText(f"{name} {_TOO_LARGE}")
    return decode_text(data, name), name


def parse_documents(text: str, name: str, refusal: type[Rejected]) -> list[Any]:
    """Return the documents of a file: one of JSON, any number of YAML. Raises the refusal, with file and line."""
    return [to_plain(document) for document in parse_typed_documents(text, name, refusal)]


def parse_typed_documents(text: str, name: str, refusal: type[Rejected]) -> list[Any]:
    """Like `parse_documents`, but numbers and booleans keep their text, for `coerce`."""
    if len(text) > MAX_FILE:
        raise refusal(f"{name} {_TOO_LARGE}")
    # Files that were joined have a byte-order mark each, and DOS programs end a file with Ctrl-Z.
    text = text.lstrip("\ufeff").replace("\n\ufeff", "\n").rstrip("\x1a")
    try:
        return _json_or_yaml(text) if text.lstrip()[:1] in ("{", "[", "/") else parse_yaml(text)
    except BadSyntax as error:
        raise refusal(Phrase(f"{name} can't be read: {error}", "document.unreadable", str(error))) from None


def yaml_text(documents: Iterable[Any]) -> str:
    """Return documents as YAML that `parse_documents` reads back. Long lines are not wrapped."""
    return yaml.dump_all(documents, Dumper=ScriptDumper, sort_keys=False, allow_unicode=True, width=MAX_FILE)


def _json_or_yaml(text: str) -> list[Any]:
    try:
        return [load_json(text)]
    except DuplicateKey:
        raise
    except BadSyntax as error:
        not_json = error
    try:
        # YAML has brackets too, and allows a comma after the last item.
        return parse_yaml(text)
    except BadSyntax as error:
        raise (not_json if _LIKE_JSON.match(text) and not isinstance(error, DuplicateKey) else error) from None
