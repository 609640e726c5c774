"""The field `http` of a task: a call of a URL instead of a command.

Such a task has the type SHELL and an empty `content`. Servers never put values into the call. Its process takes
`$NAME` from its variables, and `{from: NAME}` from the task's `kwargs`, which have all parameters as JSON.
"""

import json
import re
from collections.abc import Collection, Iterator, Mapping
from typing import Annotated, Any, Literal, Required, TypedDict, cast
from urllib.parse import urlsplit

from pydantic import AfterValidator, BeforeValidator, ConfigDict, Field, with_config

from common.domain.parsing.validation import BadField, checking
from common.features.stage5.jobs.parameter_names import variable_of
from common.text.decoding import UNSAFE
from common.text.phrases import phrase
from common.text.syntax.call_variables import VARIABLE, parameter_in

MAX_CALL = 65_536
"""Bytes of the field as JSON. The scheduler reads it for each task that it places."""
Method = Literal["GET", "POST", "PUT", "PATCH", "DELETE", "HEAD", "OPTIONS"]
_CONFIG = ConfigDict(strict=True, extra="forbid")
_HEADER_NAME = re.compile(r"[A-Za-z0-9!#%&'*+.^_`|~-]{1,100}")
_OWN_HEADERS = re.compile(r"content-length|transfer-encoding|dts-(task-id|attempt|shard-index|shard-total)")


@with_config(_CONFIG)
class HttpExpect(TypedDict, total=False):
    """The answer that counts as a success."""

    status: Annotated[int, Field(ge=200, le=599, description="by default, any from 200 to 299")]
    json: Annotated[Any, Field(description="the answer is JSON, and contains these values")]
    text: Annotated[str, Field(description="the answer contains this text, as whole words")]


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


def call_text(call: Mapping[str, Any]) -> str:
    """Return a whole call for people, with a line for each part."""
    names = [name for name in call if name not in ("method", "url")]
    return "\n".join([call_line(call), *(f"{name}: {json.dumps(call[name], ensure_ascii=False)}" for name in names)])


def values_in(value: object, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], Any]]:
    """Yield a JSON value and all values inside it, with their paths."""
    yield path, value
    if isinstance(value, dict | list):
        for key, item in value.items() if isinstance(value, dict) else enumerate(value):
            yield from values_in(item, (*path, str(key)))


def texts_in(call: HttpCall, path: tuple[str, ...] = ()) -> Iterator[tuple[tuple[str, ...], str]]:
    """Yield the texts and keys of a call, with their paths."""
    for place, value in values_in(call, path):
        if isinstance(value, str):
            yield place, value
        elif isinstance(value, dict):
            yield from ((place, key) for key in value)


def check_parameters(call: HttpCall | None, parameters: Collection[str]) -> None:
    """Raise BadField, with a path inside the task, unless each {from: NAME} names one of the parameters."""
    for path, value in values_in(call, ("http",)):
        name = parameter_in(value)
        if name and "json" in path and name not in parameters:
            english = "there is no parameter {}; add it to the `params` of a job or step, or send such data in `body`"
            raise BadField(path, phrase("http.no-parameter", english, repr(name[:70])))


def _with_known_keys(given: object) -> object:
    """The usual message for an unknown key would suggest the fields of a task."""
    _check_keys(given)
    call = cast(dict[str, Any], given)
    if call.get("expect") is not None:
        with checking("expect"):
            _check_expect(call["expect"])
    for name in ("url", "headers", "body"):
        _check_no_parameters(name, call.get(name))
    return given


def _check_expect(given: object) -> None:
    if not isinstance(given, dict) or given.keys() - HttpExpect.__annotations__.keys():
        english = "must be an object with `status`, `json` or `text`, like `expect: {{json: {{code: 200}}}}`"
        raise BadField((), phrase("http.expect", english))
    if isinstance(given.get("status"), str | list):
        english = "must be one number, like 200; leave it out to accept all from 200 to 299"
        raise BadField(("status",), phrase("http.status", english))


def _check_no_parameters(name: str, given: object) -> None:
    """The usual advice for an object in place of a text is to quote it, which would send it unfilled."""
    if name == "body" and isinstance(given, dict | list) and not parameter_in(given):
        raise BadField((name,), phrase("http.body-text", "must be a text; for an object or a list, use `json`"))
    for path, value in values_in(given, (name,)):
        if parameter := parameter_in(value):
            # In `headers` itself, `from` is the name of a header.
            if path == ("headers",):
                continue
            english = "{{from: NAME}} works only in `json`; here, write `${}`"
            raise BadField(path, phrase("http.from-in-text", english, variable_of(parameter[:70])))


def _check_keys(given: object) -> None:
    known = HttpCall.__annotations__
    if not isinstance(given, dict):
        raise BadField((), phrase("http.object", "must be an object; its keys are {}", ", ".join(known)))
    for key in given:
        if key not in known:
            english = "is unknown; the keys are {}. Fields of the task, like timeout, belong beside `http`"
            raise BadField((str(key)[:50],), phrase("http.key", english, ", ".join(known)))


def _checked(given: HttpCall) -> HttpCall:
    """Return a call as it is stored. Raises ValueError, whose text has no value of the call."""
    call = _without_empty_parts(given)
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
    for name in ("json", "text"):
        if name in expected and (method == "HEAD" or expected.get("status") in (204, 304)):
            english = "an answer to HEAD, or with the status 204 or 304, has no body; remove this field"
            raise BadField(("expect", name), phrase("http.no-answer", english))
    if "text" in expected and not expected["text"].strip():
        english = "is empty, so every answer would contain it; write the words of a good answer, or remove this field"
        raise BadField(("expect", "text"), phrase("http.empty-text", english))
    return call


def _without_empty_parts(given: HttpCall) -> HttpCall:
    """Generated clients send empty parts, and equal requests need equal digests."""
    call: dict[str, Any] = dict(given)
    call["headers"] = dict(sorted(given.get("headers", {}).items())) or None
    call["expect"] = {name: value for name, value in given.get("expect", {}).items() if value is not None} or None
    call = {name: call[name] for name in HttpCall.__annotations__ if call.get(name) is not None}
    # Python's tuples become lists, and its keys texts.
    return cast(HttpCall, json.loads(_as_json(call)))


def _as_json(call: Mapping[str, Any]) -> bytes:
    try:
        data = json.dumps(call, ensure_ascii=False, allow_nan=False, separators=(",", ":")).encode()
    except TypeError, ValueError, RecursionError:
        raise ValueError(phrase("http.not-json", "must contain only JSON values and valid Unicode")) from None
    if len(data) > MAX_CALL:
        english = "has {} bytes; at most {} are allowed. Pass large values as parameters"
        raise ValueError(phrase("http.large", english, len(data), MAX_CALL))
    return data


def _check_url(url: str) -> None:
    invalid = phrase("http.url", "must be a URL like https://example.com/jobs, or a variable like $BILLING_URL")
    if UNSAFE.search(url) or re.search(r"[\t\r\n]", url) or url != url.strip():
        raise ValueError(invalid)
    if VARIABLE.match(url):
        # Only the task's process knows the value.
        return
    try:
        # A digit is valid in a host, a port and a path.
        parts = urlsplit(VARIABLE.sub("1", url))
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


HttpField = Annotated[HttpCall, BeforeValidator(_with_known_keys), AfterValidator(_checked)]
