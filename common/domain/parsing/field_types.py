"""Types for the fields of a task that need more validation than a type and a limit."""

import codecs
import re
from datetime import datetime
from typing import Annotated

from pydantic import AfterValidator, BeforeValidator, ByteSize, Field, TypeAdapter, WithJsonSchema

from common.text.phrases import phrase
from common.text.timestamps import from_datetime

HIGHEST = 9
"""The highest priority: 9 runs first, 0 last."""
USUAL = 4
"""The default priority."""
STEP = 60.0
"""How many seconds of waiting time one level of priority is worth.

So a task of low priority waits at most `9 * STEP` seconds longer than without priorities, even if many tasks of high
priority arrive later. common/store/scripts/lib/queue.lua has the same number.
"""
MAX_DELAY = 30 * 86_400.0
LEAST_MEMORY = 2**20
MOST_MEMORY = 2**50
SIZE = r"(?:[0-9]{1,20}(?:\.[0-9]{1,20})?|\.[0-9]{1,20}) *(?:[KMGTPkmgtp][Ii]?)?[Bb]?"


def _to_utc(text: str) -> str:
    try:
        moment = datetime.fromisoformat(text.upper())
        if moment.tzinfo is None:
            raise ValueError("no zone")
        return from_datetime(moment)
    except ValueError, OverflowError:
        raise ValueError(
            phrase("field.time", "must be a time with its zone, like 2026-11-07T03:00:00Z or 2026-11-07T03:00+01:00")
        ) from None


def parse_size(text: str) -> int:
    """Convert a size like 512MiB, 512Mi or 2GB to bytes. Raises ValueError."""
    text = text.strip()
    # pydantic alone would ignore the rest of "1GB 512MB".
    if not re.fullmatch(SIZE, text):
        raise ValueError(phrase("field.size", "must be a number of bytes, or a size like 512MiB or 2GB"))
    if text[-1] in "iI":
        # pydantic knows MiB, but not Mi.
        text += "B"
    return int(TypeAdapter(ByteSize).validate_python(text))


def _parse_size_if_text(value: object) -> object:
    """Convert text like 512MiB to a number. Other values are returned unchanged, for pydantic to validate."""
    return parse_size(value) if isinstance(value, str) else value


def text_encoding(name: str) -> str:
    """Return the standard name of a character encoding, or '' for UTF-8. Raises ValueError if it is unknown."""
    if not name:
        return ""
    try:
        standard_name = codecs.lookup(name.encode("ascii").decode()).name
        # Output is decoded in parts. This raises LookupError for a codec that can't do that.
        codecs.getincrementaldecoder(standard_name)
        # This also refuses codecs that convert bytes to bytes, like hex.
        b"a".decode(standard_name, "replace")
    except LookupError, UnicodeError, ValueError:
        raise ValueError(
            phrase(
                "field.encoding", "{} is not a character encoding; use one like gbk, latin-1 or utf-16", repr(name[:50])
            )
        ) from None
    if standard_name == "utf-8":
        return ""
    return standard_name


Encoding = Annotated[
    str,
    AfterValidator(text_encoding),
    WithJsonSchema({"type": "string", "maxLength": 50, "examples": ["gbk", "latin-1", "utf-16"]}),
]
"""A character encoding, by any of its names; '' means UTF-8."""

Instant = Annotated[
    str,
    # One spelling for each time, so that equal requests have equal digests.
    AfterValidator(_to_utc),
    WithJsonSchema({"type": "string", "format": "date-time", "examples": ["2026-11-07T03:00:00Z"]}),
]
"""An ISO 8601 time with a time zone; stored in UTC, in milliseconds."""


def _check_absolute(path: str) -> str:
    if not path.startswith("/") or "\0" in path:
        raise ValueError(
            phrase("field.directory", "must be the absolute path of a directory on the agent's machine, like /srv/app")
        )
    return path


Directory = Annotated[str, Field(max_length=4095), AfterValidator(_check_absolute)]
"""The absolute path of a directory on an agent's machine."""

Memory = Annotated[
    int,
    Field(ge=LEAST_MEMORY, le=MOST_MEMORY),
    BeforeValidator(_parse_size_if_text),
    WithJsonSchema(
        {
            "anyOf": [
                {"type": "integer", "minimum": LEAST_MEMORY, "maximum": MOST_MEMORY},
                {"type": "string", "pattern": f"^{SIZE}$", "examples": ["512MiB"]},
            ]
        }
    ),
]
"""A number of bytes, or text with a unit like 512MiB."""
