"""The field `http` of a task: a call of a URL instead of a command. Internal.

Such a task has the type SHELL and an empty `content`. Servers never put values into the call. Its process takes
`$NAME` from its variables, and `{from: NAME}` from the task's `kwargs`, where a value keeps its JSON type.
"""

import json
import re
from collections.abc import Iterator, Mapping
from typing import Annotated, Any, Literal, Required, cast
from urllib.parse import urlsplit

from pydantic import AfterValidator, ConfigDict, Field, with_config
from typing_extensions import TypedDict

from common.domain.parsing.validation import BadField, checking
from common.features.stage5.jobs.parameter_names import variable_of
from common.text.decoding import UNSAFE
from common.text.phrases import phrase

MAX_CALL = 65_536
"""Bytes of the field as JSON. The scheduler reads it for each task that it places."""
Method = Literal["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"]
_CONFIG = ConfigDict(strict=True, extra="forbid")
_PARAMETER = re.compile(r"[A-Za-z][A-Za-z0-9_]*")
_VARIABLE = re.compile(r"\$[A-Za-z_]\w*|\$\{[A-Za-z_]\w*\}", re.ASCII)
_HEADER_NAME = re.compile(r"[A-Za-z0-9!#%&'*+.^_`|~-]{1,100}")
_OWN_HEADERS = re.compile(r"content-length|transfer-encoding|dts-(task-id|attempt|shard-index|shard-total)")


@with_config(_CONFIG)
class HttpExpect(TypedDict, total=False):
    """The answer that counts as a success."""

    status: Annotated[int, Field(ge=200, le=599, description="by default, any from 200 to 299")]
    json: Annotated[Any, Field(description="the answer is JSON, and contains these values")]


@with_config(_CONFIG)
class HttpCall(TypedDict, total=False):
    """A call of a URL. In its texts, $NAME is a variable of the task, like a parameter or a secret."""

    url: Required[Annotated[str, Field(description="like https://example.com/jobs?day=$PARAM_DAY, or just $NAME")]]
    method: Annotated[Method, Field(description="by default POST with json or body, and otherwise GET")]
    headers: Annotated[dict[str, str], Field(max_length=50)]
    json: Annotated[Any, Field(description="the body as JSON; {from: NAME} is a parameter with its type")]
    body: Annotated[str, Field(description="instead of json; values are encoded for the header Content-Type")]
    expect: HttpExpect


def method_of(call: Mapping[str, Any]) -> str:
    """Return the method of a call, also if it names none."""
    default = "POST" if "json" in call or "body" in call else "GET"
    return str(call.get("method", default))


def call_line(call: Mapping[str, Any]) -> str:
    """Return a call as lists show it, like `POST https://example.com/jobs`."""
    return f"{method_of(call)} {call.get('url', '')}"


def parameter_in(value: object) -> str:
    """Return the name in {from: NAME}, or '' for other values. {from: 1, to: 2} is data."""
    if not isinstance(value, dict) or len(value) != 1:
        return ""
    name = value.get("from")
    return name if isinstance(name, str) and _PARAMETER.fullmatch(name) else ""


def values_in(value: object, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield a JSON value and all values inside it, with their paths."""
    yield path, value
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from values_in(item, (*path, str(key)))


def parameters_of(call: HttpCall | None) -> dict[tuple[str, ...], str]:
    """Return the name of each {from: NAME} by its path, like ("http", "json", "day")."""
    found = values_in(call, ("http",))
    return {path: name for path, value in found if "json" in path and (name := parameter_in(value))}


def referred_values(call: HttpCall | None, values: Mapping[str, Any]) -> dict[str, Any]:
    """Return those of these parameters that a call needs in the task's `kwargs`."""
    names = list(parameters_of(call).values())
    variables = {found.strip("${}") for found in _VARIABLE.findall(json.dumps(call))}
    for name, value in values.items():
        # In its variable, a list looks like text, and would be sent where it has no encoding.
        if isinstance(value, list | dict) and variable_of(name) in variables:
            names.append(name)
    return {name: values[name] for name in names if name in values}


def _checked(given: HttpCall) -> HttpCall:
    """Return a call as it is stored. Raises ValueError, whose text has no value of the call."""
    call = _without_empty_parts(given)
    _check_size(call)
    with checking("url"):
        _check_url(call["url"])
    with checking("headers"):
        _check_headers(call.get("headers", {}))
    if "json" in call and "body" in call:
        raise ValueError(phrase("http.two-bodies", "json and body can't be combined: give one of them"))
    method = method_of(call)
    if method in ("GET", "HEAD") and ("json" in call or "body" in call):
        english = "{} sends no body; use POST, or put the values into the URL"
        raise BadField(("method",), phrase("http.no-body", english, method))
    expected = call.get("expect", {})
    if "json" in expected and (method == "HEAD" or expected.get("status") in (204, 304)):
        english = "an answer to HEAD, or with the status 204 or 304, has no body; remove this field"
        raise BadField(("expect", "json"), phrase("http.no-answer", english))
    return call


def _without_empty_parts(given: HttpCall) -> HttpCall:
    """Generated clients send empty parts, and equal requests need equal digests."""
    call: dict[str, Any] = dict(given)
    call["headers"] = dict(sorted(given.get("headers", {}).items())) or None
    call["expect"] = {name: value for name, value in given.get("expect", {}).items() if value is not None} or None
    return cast(HttpCall, {name: call[name] for name in HttpCall.__annotations__ if call.get(name) is not None})


def _check_size(call: HttpCall) -> None:
    try:
        size = len(json.dumps(call, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode())
    except (TypeError, ValueError, RecursionError):
        raise ValueError(phrase("http.not-json", "must contain only JSON values and valid Unicode")) from None
    if size > MAX_CALL:
        english = "has {} bytes; at most {} are allowed. Pass large values as parameters"
        raise ValueError(phrase("http.large", english, size, MAX_CALL))


def _check_url(url: str) -> None:
    invalid = phrase("http.url", "must be a URL like https://example.com/jobs, or a variable like $BILLING_URL")
    if UNSAFE.search(url) or re.search(r"[\t\r\n]", url) or url != url.strip():
        raise ValueError(invalid)
    if _VARIABLE.match(url):
        # Only the task's process knows the value.
        return
    try:
        # A digit is valid in a host, a port and a path.
        parts = urlsplit(_VARIABLE.sub("1", url))
        _ = parts.port
    except ValueError:
        raise ValueError(invalid) from None
    if parts.scheme not in ("http", "https") or not parts.hostname or " " in parts.netloc:
        raise ValueError(invalid)
    if parts.username is not None:
        english = "must not contain a user or a password; send the header Authorization with a secret"
        raise ValueError(phrase("http.login", english))


def _check_headers(headers: Mapping[str, str]) -> None:
    names = [name.lower() for name in headers]
    for name, value in headers.items():
        if not _HEADER_NAME.fullmatch(name):
            raise ValueError(phrase("http.header-name", "each name must be one word, like Content-Type"))
        if _OWN_HEADERS.fullmatch(name.lower()):
            raise BadField((name,), phrase("http.own-header", "dts sets this header; remove it"))
        if names.count(name.lower()) > 1:
            raise BadField((name,), phrase("http.header-twice", "this header occurs twice; keep one"))
        if not re.fullmatch(r"[\t -~]*", value):
            raise BadField((name,), phrase("http.header-value", "must be one line of ASCII characters"))


HttpField = Annotated[HttpCall, AfterValidator(_checked)]
