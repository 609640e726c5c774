"""Reads and validates requests: path, query and body. Everything invalid is raised as a Problem.

A Body is a route's declaration of the body that it accepts; a route without one accepts none. `phrase` takes a message
id for translation, an English template, and its values.
"""

import re
import zlib
from codecs import BOM_UTF8
from collections.abc import Iterable, Mapping
from difflib import get_close_matches
from functools import cache, partial
from typing import Annotated, Any, Literal, Self, get_origin

import flask
from pydantic import AfterValidator, BaseModel, BeforeValidator, ConfigDict, Field, ValidationError
from pydantic.alias_generators import to_camel
from pydantic.config import JsonDict
from pydantic_core import ErrorDetails
from werkzeug.datastructures import MultiDict
from werkzeug.exceptions import ClientDisconnected, RequestEntityTooLarge

from common.domain.errors import BadText, InvalidCalendar, InvalidJob, InvalidSchedule, InvalidTask, InvalidWorkflow
from common.domain.output import LAST_POSITION
from common.domain.parsing.coercion import EXTENSION, parse_json, validate_json
from common.domain.parsing.field_types import Instant, text_encoding
from common.domain.parsing.names import TagAsked, TaskId, error_message
from common.domain.query import Query
from common.domain.status import Status
from common.features.stage5.teams.projects import PROJECT_ID
from common.text.decoding import json_document
from common.text.name_patterns import MAX_PATTERNS, PATTERN
from common.text.phrases import phrase
from common.text.syntax.json_reader import load_json, split_json
from common.text.syntax.values import BadSyntax, DuplicateKey
from common.text.timestamps import to_seconds
from stage4_api.api.handling import problems
from stage4_api.api.handling.problems import Problem
from stage4_api.api.handling.routes import PATH_PARAMETERS, ApiModel, Body

GZIP_WBITS = 16 + zlib.MAX_WBITS
"""The `wbits` argument with which zlib accepts only gzip."""
MAX_PAGE_SIZE = 1000
MAX_BULK_SIZE = 1000
MAX_LOG_BYTES = 1_048_576
EMPTY_CONDITION = "is empty, perhaps because a variable is not set. Nothing was changed; give a value, or leave it out"


def parse_path(values: Mapping[str, str], ids: Mapping[str, tuple[str, str]] = PATH_PARAMETERS) -> Mapping[str, str]:
    """Validate the parameters in the path."""
    for name, value in values.items():
        pattern, what = ids[name]
        if not re.fullmatch(pattern, value) or value.endswith("\n"):
            raise Problem(problems.NOT_FOUND, f"{value[:100]!r} is not a valid {what} id")
    return values


def parse_query(model: type[BaseModel], parameters: MultiDict[str, str]) -> Any:
    """Validate the query parameters, and return them as a `model`. Unknown, repeated and invalid ones raise Problem."""
    # This maps the name of each known parameter to whether it may be given several times.
    is_repeatable = _parameters(model)
    values: dict[str, str | tuple[str, ...]] = {}
    for name, texts in parameters.lists():
        if name not in is_repeatable:
            if name == "project":
                # Every route accepts it; see `chosen_project`.
                continue
            raise unknown_parameter(name, is_repeatable.keys())
        if is_repeatable[name]:
            values[name] = tuple(texts)
        elif len(texts) > 1:
            why = phrase("filter.twice", "the parameter {} is given more than once", repr(name))
            raise Problem(problems.BAD_QUERY, why, parameter=name)
        else:
            values[name] = texts[0]
    try:
        return model.model_validate(values, by_alias=True, by_name=False)
    except ValidationError as error:
        first = error.errors()[0]
        raise Problem(problems.BAD_QUERY, _error_message(first), parameter=str(first["loc"][0])) from None
    except InvalidTask as error:
        raise Problem(problems.BAD_QUERY, str(error)) from None


def chosen_project(parameters: MultiDict[str, str]) -> str:
    """Return the query parameter `project`, which every route and page takes; '' without it. Raises Problem."""
    # A repeated parameter is refused below, because no project's id has a comma.
    project = ",".join(parameters.getlist("project"))
    if project and not PROJECT_ID.fullmatch(project):
        english = "project: {} is not the id of a project, which has small letters and digits"
        raise Problem(problems.BAD_QUERY, phrase("project.id", english, repr(project[:100])), parameter="project")
    return project


def project_of_request(request: flask.Request) -> str:
    """Return the query parameter `project`, or '' without it.

    Raises Problem if a request that changes something sends an empty `project`, which would mean all projects.
    """
    if request.method not in ("GET", "HEAD") and request.args.get("project") == "":
        raise Problem(problems.BAD_QUERY, f"project: {EMPTY_CONDITION}", parameter="project")
    return chosen_project(request.args)


def read_body(request: flask.Request, max_bytes: int, body: Body | None) -> bytes:
    """Return the request's body, decompressed. Raises Problem if it is over `max_bytes`, or has the wrong type.

    `body` declares what the route accepts. It is None if the route takes no body.
    """
    announces_body = request.content_length or "Transfer-Encoding" in request.headers
    if not announces_body and body is None:
        return b""
    if not announces_body and body and body.optional:
        return b"{}"
    # Allow one byte more than the limit. Otherwise a body without a Content-Length would silently be cut at the limit.
    request.max_content_length = max_bytes + 1
    if body:
        _check_media_type(request, body)
    try:
        raw = request.get_data(cache=False)
    except ClientDisconnected:
        raise Problem(problems.BAD_REQUEST, "the body did not arrive completely and in time") from None
    except RequestEntityTooLarge:
        raise _too_large(max_bytes) from None
    if encoding := request.headers.get("Content-Encoding"):
        raw = _decompressed(raw, encoding, max_bytes)
    if len(raw) > max_bytes:
        raise _too_large(max_bytes)
    return raw


def parse_body(body: Body | None, raw: bytes) -> Any:
    """Parse and validate the body. Raises Problem, or an error of the body's model, such as InvalidTask."""
    needs_exact_bytes = body and body.raw
    if not needs_exact_bytes:
        raw = raw.removeprefix(BOM_UTF8)
    if body is None:
        # Accept an empty object, because some clients always send JSON.
        if raw.strip() not in (b"", b"{}"):
            raise Problem(problems.BODY_NOT_TAKEN, "send no body: it would be ignored")
        return None
    try:
        # If this fails, `_check_json` raises a clearer error for a body that is not even JSON.
        return body.parse(raw)
    except InvalidTask, InvalidSchedule, InvalidWorkflow, InvalidJob, InvalidCalendar:
        _check_json(raw)
        raise
    except ValidationError as error:
        _check_json(raw)
        messages = map(_error_message, error.errors()[:10])
        raise Problem(problems.INVALID_BODY, "; ".join(messages)) from None
    except DuplicateKey as error:
        raise Problem(problems.INVALID_BODY, str(error)) from None
    except (BadSyntax, UnicodeError, RecursionError) as error:
        _check_json(raw)
        raise Problem(problems.NOT_JSON, str(error)) from None


def json_body(model: type[BaseModel], max_bytes: int | None = None, *, optional: bool = False) -> Body:
    """Declare a body that is validated by a model."""
    return Body(model, partial(parse_json, model), max_bytes, optional)


@cache
def _parameters(model: type[BaseModel]) -> Mapping[str, bool]:
    """Return the names of a query's parameters, and whether each can be repeated."""
    return {info.alias or name: get_origin(info.annotation) is tuple for name, info in model.model_fields.items()}


def unknown_parameter(name: str, known: Iterable[str]) -> Problem:
    """Return the problem for a query parameter that is not one of the `known`."""
    suggestion = ""
    if similar := get_close_matches(name, known, n=1):
        suggestion = phrase("filter.near", "; did you mean {}?", repr(similar[0]))
    why = phrase("filter.unknown", "unknown parameter {}{}", repr(name[:100]), suggestion)
    return Problem(problems.BAD_QUERY, why, parameter=name[:100])


def _check_media_type(request: flask.Request, expected_body: Body) -> None:
    """Raise a Problem unless the request's body has the format that the route expects: uncompressed bytes, or JSON."""
    if expected_body.raw:
        if request.headers.get("Content-Encoding", "identity").lower() != "identity":
            raise Problem(problems.UNSUPPORTED_MEDIA_TYPE, "send the body uncompressed")
    elif request.mimetype != "application/json":
        raise Problem(problems.UNSUPPORTED_MEDIA_TYPE, "send the header `Content-Type: application/json`")


def _decompressed(raw: bytes, encoding: str, max_bytes: int) -> bytes:
    """Decompress the body, but stop one byte after `max_bytes`, because a few bytes can expand to gigabytes."""
    encoding = encoding.strip().lower()
    if encoding in ("", "identity"):
        return raw
    if encoding not in ("gzip", "x-gzip"):
        detail = f"the body is compressed with {encoding[:50]!r}; send it uncompressed, or with gzip"
        raise Problem(problems.UNSUPPORTED_MEDIA_TYPE, detail)
    reader = zlib.decompressobj(GZIP_WBITS)
    try:
        decompressed = reader.decompress(raw, max_bytes + 1)
    except zlib.error:
        raise Problem(problems.BAD_REQUEST, "Content-Encoding is gzip, but the body is not") from None
    if len(decompressed) <= max_bytes and not reader.eof:
        raise Problem(problems.BAD_REQUEST, "the compressed body is incomplete")
    return decompressed


def _too_large(max_bytes: int) -> Problem:
    return Problem(problems.TOO_LARGE, f"the request is too large; the limit is {max_bytes:,} bytes")


def _check_json(raw: bytes) -> None:
    """Raise a Problem if the body is not JSON in UTF-8. That error explains more than a failed validation."""
    try:
        load_json(json_document(raw))
    except DuplicateKey:
        # A body like {"a": 1, "a": 2} is still JSON. So let `parse_body` report the error that it has found.
        return
    except BadText as error:
        raise Problem(problems.NOT_JSON, str(error)) from None
    except BadSyntax as error:
        raise Problem(problems.NOT_JSON, f"the body is not JSON: {error}") from None


def _error_message(detail: ErrorDetails) -> str:
    """Return one of pydantic's validation errors as a short text: the path of the field, and what is wrong."""
    where = ".".join(map(str, detail["loc"]))[:100]
    message = error_message(detail)
    if len(message) > 200:
        message = message[:200]
    if not where:
        return message
    return phrase("in-field", "{}: {}", where, message)


def _parse_digits(text: Any) -> Any:
    if not isinstance(text, str):
        return text
    is_number = text.isascii() and text.isdigit() and len(text) <= 12
    if not is_number:
        raise ValueError(phrase("filter.digits", "must be a number, in digits"))
    return int(text)


def _to_capitals(text: Any) -> Any:
    return text.upper() if isinstance(text, str) else text


def _refuse_empty(text: str) -> str:
    if not text:
        raise ValueError(EMPTY_CONDITION)
    return text


def _refuse_empty_unless_from_client(text: str) -> str:
    if flask.has_request_context() and flask.request.headers.get("User-Agent") == "dts-client":
        return text
    return _refuse_empty(text)


Condition = Annotated[str, AfterValidator(_refuse_empty)]
"""A text that limits what a request changes. It is '' only if the request leaves it out."""
ClientCondition = Annotated[str, AfterValidator(_refuse_empty_unless_from_client)]
"""A Condition for which dts_client up to 0.21 sends '' if it is not given. Later ones check it themselves."""
IN_DIGITS = BeforeValidator(_parse_digits)
IN_CAPITALS = BeforeValidator(_to_capitals)
"""Statuses and types are stored in capitals."""


ParamsAsked = Annotated[
    tuple[Annotated[str, Field(max_length=2000)], ...],
    Field(max_length=20, description="runs of jobs with all of these parameters, each as name=value"),
]


def params_asked(pairs: Iterable[str]) -> dict[str, str]:
    """Return the values in a filter like `day=2027-03-01`, by their names. Raises Problem."""
    params: dict[str, str] = {}
    for pair in pairs:
        name, sign, value = pair.partition("=")
        if not (name and sign):
            english = "{} does not name a parameter and its value; write it like day=2027-03-01"
            raise Problem(problems.BAD_QUERY, phrase("filter.param", english, repr(pair[:100])), parameter="param")
        if params.setdefault(name, value) != value:
            english = "the parameter {} is given twice, with different values; remove one"
            raise Problem(problems.BAD_QUERY, phrase("filter.two-params", english, repr(name)), parameter="param")
    return params


class Listing(BaseModel):
    """Selects the tasks of a list: those that match all parameters."""

    model_config = ConfigDict(extra="forbid", frozen=True, alias_generator=to_camel, defer_build=True)

    status: tuple[Annotated[Status, IN_CAPITALS], ...] = Field((), description="with one of these statuses")
    type: tuple[Annotated[str, Field(max_length=64), IN_CAPITALS], ...] = Field((), description="of one of these types")
    name: str = Field("", max_length=200, description="whose name, or function like app:greet, begins with this")
    agent: tuple[Annotated[str, Field(max_length=64)], ...] = Field((), description="on one of these agents")
    job: tuple[Annotated[str, Field(pattern=f"^{PATTERN.pattern}$")], ...] = Field(
        (), max_length=MAX_PATTERNS, description="runs of one of these jobs; * stands for any text"
    )
    tag: tuple[TagAsked, ...] = Field((), description="with all of these tags, each as name:value")
    param: ParamsAsked = ()
    search: str = Field("", max_length=200, description="with this text in their name, id or function, in any case")
    since: Instant | None = Field(None, description="not older than this; the time is that of `order`")
    until: Instant | None = Field(None, description="not newer than this")
    order: Literal["newest", "oldest"] = Field(
        "newest", description="sorted by creation time or, with `status`, by the time they got that status"
    )
    limit: Annotated[int, Field(ge=1, le=MAX_PAGE_SIZE), IN_DIGITS] = Field(50, description="the most tasks to return")
    cursor: str = Field("", max_length=300, description="nextCursor of the previous page")

    def query(self) -> Query:
        """Return these parameters as a query for the service. Raises Problem."""
        tags: dict[str, str] = {}
        for tag in self.tag:
            name, value = tag.split(":", 1)
            if tags.setdefault(name, value) != value:
                english = "the tag {} is given twice, with different values; remove one"
                raise Problem(problems.BAD_QUERY, phrase("filter.two-values", english, repr(name)), parameter="tag")
        since = to_seconds(self.since) if self.since else None
        until = to_seconds(self.until) if self.until else None
        return Query(
            statuses=self.status,
            types=self.type,
            name=self.name,
            agents=self.agent,
            tags=tags,
            oldest_first=self.order == "oldest",
            search=self.search,
            since=since,
            until=until,
            jobs=self.job,
            params=params_asked(self.param),
        )


class Filter(ApiModel):
    """Selects tasks: those that match all fields. At least one field is required."""

    model_config = ConfigDict(json_schema_extra={"minProperties": 1})

    status: list[Annotated[Status, IN_CAPITALS]] = Field(default_factory=list)
    type: list[Annotated[Condition, IN_CAPITALS]] = Field(default_factory=list)
    name: Condition = ""
    agent: list[Condition] = Field(default_factory=list)
    # A tag can have an empty value, and only such tags match it.
    tags: dict[Condition, str] = Field(default_factory=dict)

    def query(self) -> Query:
        """Return this filter as a query for the service, oldest first, so that new tasks come last."""
        return Query(tuple(self.status), tuple(self.type), self.name, tuple(self.agent), self.tags, oldest_first=True)


def _normalize_encoding(name: str) -> str:
    """Return the standard name of the encoding that a client asks for. '' (none) means the task's outputEncoding."""
    encoding = text_encoding(name)
    if name and not encoding:
        # The client has asked for UTF-8, for which `text_encoding` returns ''. That must not count as "none".
        return "utf-8"
    return encoding


Encoding = Annotated[str, Field(max_length=50), AfterValidator(_normalize_encoding)]


class ReadTask(BaseModel):
    """Parameters for reading a task."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    logs: Annotated[int, Field(ge=0, le=MAX_LOG_BYTES), IN_DIGITS] = Field(
        0, description="add up to so many bytes from the end of the latest attempt's output"
    )


class ReadLog(BaseModel):
    """Selects a part of a task's output."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    attempt: Annotated[int, Field(ge=0, le=1_000_000), IN_DIGITS] = Field(
        0, description="the attempt; 0: the latest one"
    )
    offset: Annotated[int, Field(ge=0, le=10**11), IN_DIGITS] = Field(0, description="the first byte")
    limit: Annotated[int, Field(ge=1, le=MAX_LOG_BYTES), IN_DIGITS] = Field(
        65_536, description="about how many bytes to return"
    )
    encoding: Encoding = Field(
        "", description="the output's encoding, like gbk; by default outputEncoding, the byte order mark, or UTF-8"
    )


class ReadTail(ReadLog):
    """Selects a part of a task's output by its position."""

    offset: Annotated[int, Field(ge=0, le=LAST_POSITION), IN_DIGITS] = Field(
        0, description="the first byte, counted in all that the attempt has printed"
    )


class RawLog(BaseModel):
    """Selects an attempt."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    attempt: Annotated[int, Field(ge=0, le=1_000_000), IN_DIGITS] = Field(
        0, description="the attempt; 0: the latest one"
    )


class StreamLog(BaseModel):
    """Selects where a stream of output begins."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    attempt: Annotated[int, Field(ge=0, le=1_000_000), IN_DIGITS] = Field(
        0, description="the first attempt; 0: the latest one"
    )
    offset: Annotated[int, Field(ge=0, le=10**11), IN_DIGITS] = Field(0, description="the first byte of that attempt")
    encoding: Encoding = Field("", description="the output's encoding, as for a part of it")
    tail: bool = Field(default=False, description="after the first half of outputLimit, go on with `tail` events")
    position: Annotated[int, Field(ge=0, le=LAST_POSITION), IN_DIGITS] = Field(
        0, description="unless 0: begin with `tail` events, at this offset of …/log/tail"
    )


class Batch(ApiModel):
    """Tasks to submit, each of them independently."""

    tasks: Annotated[list[Any], Field(min_length=1, max_length=MAX_BULK_SIZE)] = Field(
        # An invalid task gets its own answer.
        json_schema_extra={"items": {"anyOf": [{"$ref": "#/components/schemas/Submission"}, {}]}}
    )

    @classmethod
    def parse(cls, raw: bytes) -> Self:
        """Parse untrusted JSON. Raises ValidationError.

        Each task stays JSON text, so that it can be parsed like the body of a single submission.
        """
        cls._validate_shape(raw)
        # `split_json` cuts valid JSON apart without decoding it: '{"tasks": [1, 2]}' gives ['"tasks"', '[1, 2]'], and
        # '[1, 2]' gives ['1', '2'].
        keys_and_values = split_json(raw.decode())
        fields = zip(keys_and_values[::2], keys_and_values[1::2], strict=True)
        task_lists = [value for key, value in fields if load_json(key) == "tasks"]
        if len(task_lists) > 1:
            raise Problem(problems.INVALID_BODY, "the key 'tasks' occurs twice; put all tasks into one list")
        return cls(tasks=split_json(task_lists[0]))

    @classmethod
    def _validate_shape(cls, raw: bytes) -> None:
        """Raise an error unless the body is a JSON object with a list of tasks. The tasks are not validated."""
        try:
            cls.model_validate_json(raw)
        except ValidationError:
            # Keys that begin with "x-" are allowed, but the model refuses them. Validate again without them.
            values = load_json(raw)
            if isinstance(values, dict):
                values = {key: value for key, value in values.items() if not key.startswith(EXTENSION)}
            validate_json(cls, values)


def _only(given: str, missing: str) -> JsonDict:
    """Return the schema of a body that has the field `given`, but not the field `missing`."""
    return {"required": [given], "properties": {given: {"not": {"type": "null"}}, missing: {"type": "null"}}}


class TaskRetry(ApiModel):
    """How to retry a task."""

    followers: bool = Field(default=True, description="with false, the run of a job starts no jobs that follow it")


class Chosen(ApiModel):
    """Selects tasks by their ids or by a filter. With a filter, `limit` and `cursor` select a page."""

    model_config = ConfigDict(json_schema_extra={"oneOf": [_only("taskIds", "filter"), _only("filter", "taskIds")]})

    task_ids: list[TaskId] = Field(default_factory=list, min_length=1, max_length=MAX_BULK_SIZE)
    filter: Filter = Field(default_factory=Filter)
    limit: int = Field(MAX_BULK_SIZE, ge=1, le=MAX_BULK_SIZE)
    cursor: str = Field("", max_length=300)


class ChosenRetry(Chosen, TaskRetry):
    """Selects the tasks to retry."""
