"""How arguments and results of operations are sent as JSON.

Releases with the same store format call each other during an upgrade. Between them, a form may only get new fields.
"""

from base64 import b64decode, b64encode
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, fields
from typing import Any

from pydantic.alias_generators import to_camel

from common.domain.attempt import Attempt
from common.domain.errors import Rejected, UnknownMethod
from common.domain.query import Query
from common.domain.responses import ChangeResult, LogPage, Page
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.features.audit.entry import AuditEntry, AuditQuery
from common.features.queries.documents import task_document, task_from_document
from common.features.queries.reader import Progress
from dts_client.query import given_fields
from dts_client.status import Submitted


@dataclass(frozen=True, slots=True)
class Codec:
    """How to write a value as JSON, and how to read it. By default it is JSON already."""

    write: Callable[[Any], Any] = lambda value: value
    read: Callable[[Any], Any] = lambda value: value


def many(one: Codec) -> Codec:
    """Return the codec for a list, from the codec for one of its values."""
    return Codec(
        write=lambda values: [one.write(value) for value in values],
        read=lambda payload: [one.read(value) for value in payload],
    )


def _read_submission(payload: object) -> Submission:
    # The task-manager validates again what it stores.
    if not isinstance(payload, dict):
        raise Rejected(f"a submission is an object, not {type(payload).__name__}")
    return Submission.of(**payload)


def _query_codec(kind: type[Query | AuditQuery]) -> Codec:
    """Return the codec for a query, derived from the fields of its class. Only the filters that are set are sent."""
    names = {to_camel(field.name): field.name for field in fields(kind)}

    def write(query: Query | AuditQuery) -> dict[str, Any]:
        sent = given_fields(query)
        return {alias: _write_filter(getattr(query, name)) for alias, name in names.items() if name in sent}

    def read(payload: dict[str, Any]) -> Query | AuditQuery:
        if unknown := payload.keys() - names.keys():
            # Ignoring a filter would select too many tasks, and the caller may cancel them all.
            raise UnknownMethod.lacking(f"{kind.__name__}.{min(unknown)}")
        return kind(**{names[alias]: _read_filter(alias, value) for alias, value in payload.items()})

    return Codec(write, read)


def _write_filter(value: Any) -> Any:
    return dict(value) if isinstance(value, Mapping) else value


def _read_filter(name: str, value: Any) -> Any:
    if name == "statuses":
        return tuple(map(Status, value))
    return tuple(value) if isinstance(value, list) else value


def _write_log_page(page: LogPage) -> dict[str, Any]:
    return {
        "text": page.text,
        "offset": page.offset,
        "nextOffset": page.next_offset,
        "raw": None if page.raw is None else b64encode(page.raw).decode(),
        "complete": page.complete,
        "lost": page.lost,
        "encoding": page.encoding,
        "tail": page.tail,
    }


def _read_log_page(payload: dict[str, Any]) -> LogPage:
    return LogPage(
        text=payload["text"],
        offset=payload["offset"],
        next_offset=payload["nextOffset"],
        raw=None if payload["raw"] is None else b64decode(payload["raw"]),
        complete=payload["complete"],
        lost=payload["lost"],
        encoding=payload["encoding"],
        tail=payload["tail"],
    )


def _write_change(change: ChangeResult) -> dict[str, Any]:
    return {
        "answer": change.answer,
        "document": change.document,
        "created": change.created,
        "effective": change.effective,
    }


def _read_change(payload: dict[str, Any]) -> ChangeResult:
    return ChangeResult(
        Answer(payload["answer"]), payload["document"], payload["created"], effective=payload["effective"]
    )


def _read_progress(payload: list[Any] | None) -> Progress | None:
    if not payload:
        return None
    status, *other_fields = payload
    return Progress(Status(status), *other_fields)


VALUE = Codec()
ANSWER = Codec(read=Answer)
TASK = Codec(
    write=lambda task: task_document(task) if task else None,
    read=lambda payload: task_from_document(payload) if payload else None,
)
PAGE = Codec(
    write=lambda page: {"tasks": [task_document(task) for task in page.tasks], "next": page.next_cursor},
    read=lambda payload: Page([task_from_document(task) for task in payload["tasks"]], payload["next"]),
)
LOG = Codec(write=_write_log_page, read=_read_log_page)
PROGRESS = Codec(read=_read_progress)
COUNTS = Codec(write=dict, read=lambda payload: {Status(status): count for status, count in payload.items()})
SUBMISSION = Codec(write=Submission.as_request, read=_read_submission)
SUBMITTED = Codec(
    write=lambda submitted: [submitted.task_id, submitted.answer, submitted.reason],
    read=lambda payload: Submitted(payload[0], Answer(payload[1]), payload[2]),
)
ATTEMPT = Codec(write=lambda attempt: [attempt.task_id, attempt.attempt], read=lambda payload: Attempt(*payload))
GRANT = Codec(read=lambda payload: (Answer(payload[0]), payload[1]))
CHANGED = Codec(write=_write_change, read=_read_change)
BYTES = Codec(write=lambda data: b64encode(data).decode(), read=b64decode)
TUPLE = Codec(read=tuple)
QUERY = _query_codec(Query)
AUDIT_QUERY = _query_codec(AuditQuery)
AUDIT_ENTRY = Codec(write=asdict, read=lambda payload: AuditEntry(**payload))
