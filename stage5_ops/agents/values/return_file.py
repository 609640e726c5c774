"""Reads the file $TASK_RETURN. No error quotes it, because it may have a part of a secret."""

import json
import math
from collections.abc import Callable, Collection
from pathlib import Path
from typing import Any

from common.domain.result import LARGEST_RETURN
from common.executors.written_file import NotOwnFile, read_written
from common.features.stage5.jobs.parameter_values import lines_of
from dts_client.outcomes import DEEPEST, returned_json
from dts_client.text import text_of
from stage5_ops.access.secrets.forms import printed_forms
from stage5_ops.agents.secrets.results import ResultMasker

_NOT_A_FILE = 'is not a regular file of the task\'s user. Write to it, like `cat result > "$TASK_RETURN"`'


def read_return(path: Path, returns: str, uid: int, secrets: Collection[str] = ()) -> str:
    """Return the value as JSON. Raises ValueError, whose text continues "$TASK_RETURN …"."""
    data = _read(path, uid)
    if len(data) > LARGEST_RETURN:
        raise ValueError(f"has more than {LARGEST_RETURN:,} bytes. Pass large data as files in $TASK_ARTIFACTS")
    try:
        text = text_of(data)
    except UnicodeDecodeError as error:
        raise ValueError(f"is not UTF-8 at byte {error.start}. Convert it with iconv") from None
    if secrets and returns == "lines":
        # In a list of lines, a secret of several short lines would not be found any more.
        text = ResultMasker(printed_forms(secrets)).text(text)
    value = _PARSERS[returns](text)
    try:
        return returned_json(value, LARGEST_RETURN)
    except ValueError as error:
        raise ValueError(f"can't be stored: {error}") from None


def _read(path: Path, uid: int) -> bytes:
    try:
        return read_written(path, uid, LARGEST_RETURN + 1)
    except NotOwnFile:
        raise ValueError(_NOT_A_FILE) from None
    except FileNotFoundError:
        raise ValueError('was not written. Write the value to it, like `./build > "$TASK_RETURN"`') from None
    except OSError as error:
        raise ValueError(f"can't be read: {error.strerror}") from None


def _json(text: str) -> Any:
    try:
        return json.loads(text, parse_constant=_finite, parse_float=_finite)
    except json.JSONDecodeError as error:
        problem = f"{error.msg} (line {error.lineno}, column {error.colno})" if text.strip() else "it is empty"
    except RecursionError:
        problem = f"it is nested more than {DEEPEST} levels deep"
    except ValueError:
        problem = "a number is too large, or is NaN"
    raise ValueError(f"is not valid JSON: {problem}. Write one JSON value, or set `returns` to text or lines")


def _lines(text: str) -> list[str]:
    if "\0" in text:
        raise ValueError("has NUL characters. Write one item on each line, in UTF-8: use `find -print`, not `-print0`")
    return lines_of(text)


def _finite(text: str) -> float:
    if not math.isfinite(number := float(text)):
        raise ValueError
    return number


_PARSERS: dict[str, Callable[[str], Any]] = {
    "json": _json,
    "text": lambda text: text.rstrip("\r\n"),
    "lines": _lines,
}
