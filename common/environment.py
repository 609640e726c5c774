"""Reads DTS_* variables: their values, the files that DTS_*_FILE name, and names that are not settings.

It is not in common.settings, because commands and agents use it without loading pydantic.
"""

import os
import re
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from types import NoneType
from typing import Any, Literal, get_args, get_origin

from common.domain.errors import BadSetting, BadText
from common.text.decoding import decode_text, is_unicode, trimmed

PREFIX = "DTS_"
HOME = Path(".dts")
"""The directory for the state of `dts up` if DTS_HOME is not set."""
FILE = "_FILE"
NON_SETTINGS = frozenset({"DTS_BOOT", "DTS_CLUSTER", "DTS_FAILPOINT", "DTS_JOIN_TOKEN", "DTS_PROJECT", "DTS_VERSION"})
"""Variables that are not settings. dts marks its own processes with them, or one command or Compose reads them."""
FROM_KUBERNETES = re.compile(r"_SERVICE_(HOST|PORT)|_PORT_\d+_(TCP|UDP|SCTP)|_PORT=\w+://")
"""Variables that Kubernetes sets in each container for a service called dts-…, as NAME=VALUE."""
SUGGESTION_CUTOFF = 0.75
"""How similar two names must be, from 0 to 1, to suggest one for the other."""


def read_variable(environ: Mapping[str, str], name: str) -> str | None:
    """Return the value of the variable `name`, or the content of the file in `name`_FILE, without surrounding blanks.

    The file also counts where the variable is empty. Raises BadSetting, whose text never contains the value.
    """
    path = file_of(environ, name)
    if not path:
        return trimmed(environ[name]) if name in environ else None
    try:
        return trimmed(decode_text(Path(path).read_bytes(), repr(path)))
    except OSError as error:
        raise BadSetting(f"{name}{FILE}: can't read {path!r}: {error.strerror}") from error
    except BadText as error:
        raise BadSetting(f"{name}{FILE}: {error}") from None


def file_of(environ: Mapping[str, str], name: str) -> str:
    """Return the path of the file from which the variable `name` gets its value, or ''."""
    path = trimmed(environ.get(name + FILE, ""))
    return path if path and not trimmed(environ.get(name, "")) else ""


def home_directory(environ: Mapping[str, str]) -> Path:
    """Return the directory for the state of `dts up`, without reading the other settings. Raises BadSetting."""
    return Path(read_variable(environ, f"{PREFIX}HOME") or HOME)


def parse_setting(name: str, text: str, annotation: Any) -> Any:
    """Convert the text of a setting to a value that pydantic can validate. Raises BadSetting."""
    kinds = (annotation, *get_args(annotation))
    if Path not in kinds and not is_unicode(text):
        raise BadSetting(f"{PREFIX}{name.upper()}: has bytes that are not UTF-8")
    if get_origin(annotation) is tuple:
        return tuple(part.strip() for part in text.split(",") if part.strip())
    if name == "labels" and not text.startswith("{"):
        return _pairs(text)
    if name in ("executors", "strategies", "labels"):
        from common.text.syntax.json_reader import load_json

        try:
            return load_json(text)
        except ValueError as error:
            raise BadSetting(f"{PREFIX}{name.upper()} is not JSON: {error}") from error
    # Settings with a fixed choice of words ignore case.
    words = [word for kind in kinds if get_origin(kind) is Literal for word in get_args(kind)]
    return next((word for word in words if word.lower() == text.lower()), text)


def scheme_in_lower_case(url: str) -> str:
    """Return the URL with its scheme in lower case. Schemes ignore case, but some libraries know only that one."""
    return re.sub(r"^[A-Za-z+]+://", lambda scheme: scheme[0].lower(), url)


def may_be_unset(annotation: Any) -> bool:
    """Return whether an empty text for a setting of this type means none, as in an .env file that is not filled in."""
    kinds = (annotation, *get_args(annotation))
    return NoneType in kinds or Path in kinds or get_origin(annotation) is dict


def variable_warnings(environ: Mapping[str, str], settings: Iterable[str], *, likely: bool = False) -> Iterator[str]:
    """Yield a warning for each DTS_* variable that probably has no effect, or not the intended one.

    `settings` are names of fields, like redis_url. With `likely`, names that resemble no setting are left out, because
    they may belong to another program.
    """
    from difflib import get_close_matches

    variables = [f"{PREFIX}{name.upper()}" for name in settings]
    known = [*variables, *(name + FILE for name in variables)]
    for name, value in sorted(environ.items()):
        if name in known:
            if len(value) > 1 and value[0] == value[-1] and value[0] in "\"'":
                yield f"{name} has quotation marks in its value: `docker run --env-file` keeps them, so remove them"
        elif (
            name.upper().startswith(PREFIX)
            and name not in NON_SETTINGS
            and not FROM_KUBERNETES.search(f"{name}={value}")
        ):
            near = get_close_matches(name.upper(), known, n=1, cutoff=SUGGESTION_CUTOFF)
            if near or not likely:
                yield f"{name} is not a setting and is ignored" + (f"; did you mean {near[0]}?" if near else "")


def _pairs(text: str) -> dict[str, str]:
    from common.text.pairs import parse_labels

    pairs = parse_labels(text)
    wrong = [name for name, sign, _ in pairs if not (name and sign)]
    if wrong:
        raise BadSetting(f"{PREFIX}LABELS: {wrong[0]!r} is not name=value; write gpu=yes,zone=a")
    labels: dict[str, str] = {}
    for name, _, value in pairs:
        if labels.setdefault(name, value) != value:
            raise BadSetting(f"{PREFIX}LABELS: {name!r} is given twice with different values; remove one")
    return labels


def without_settings(env: Mapping[str, str]) -> dict[str, str]:
    """Return the variables without the settings of dts and the password from `dts env`.

    Another thread may change `os.environ` meanwhile.
    """
    values = {name: env.get(name) for name in env if not name.startswith(PREFIX) and name != "REDISCLI_AUTH"}
    return {name: value for name, value in values.items() if value is not None}


def refuse_foreign_code(file: Path, variables: Mapping[str, str]) -> None:
    """Raise BadSetting if another user's file names code that a command would load, just for being in that folder."""
    named = any(value for name, value in variables.items() if name.upper().startswith(("DTS_BUS", "DTS_REGISTRY")))
    if named and file.stat().st_uid != os.geteuid():
        raise BadSetting(f"{file} belongs to another user, and names a custom bus or registry; run dts as that user")
