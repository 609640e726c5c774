"""How arguments and results of operations are sent as JSON.

Task-managers and their callers may have neighbouring versions, so these forms can be extended but not changed.
"""

from base64 import b64decode, b64encode
from collections.abc import Callable
from dataclasses import asdict, dataclass
from typing import Any

from common.domain.attempt import Attempt
from common.domain.errors import Rejected
from common.domain.query import Query
from common.domain.responses import ChangeResult, LogPage, Page
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.features.audit.entry import AuditEntry, AuditQuery
from common.features.queries.documents import task_document, task_from_document
from common.features.queries.reader import Progress
from dts_client.status import Submitted


@dataclass(frozen=True, slots=True)
class Codec:
    """How to write a value as JSON, and how to read it. By default it is JSON already."""

    write: Callable[[Any], Any] = lambda value: value
    read: Callable[[Any], Any] = lambda value: value


def many(one: Codec) -> Codec:
    """Return the codec for a list of such values."""
    return Codec(
        lambda values: [one.write(value) for value in values], lambda payload: [one.read(value) for value in payload]
    )


def _submission(payload: object) -> Submission:
    # The task-manager validates again what it stores.
    if not isinstance(payload, dict):
        raise Rejected(f"a submission is an object, not {type(payload).__name__}")
    return Submission.of(**payload)


def _query(query: Query) -> dict[str, Any]:
    fields = {"statuses": query.statuses, "types": query.types, "name": query.name, "agents": query.agents}
    # Task-managers of earlier versions don't know these.
    more = {name: value for name in ("search", "since", "until", "jobs") if (value := getattr(query, name))}
    return fields | {"tags": dict(query.tags), "oldestFirst": query.oldest_first} | more


def _query_of(payload: dict[str, Any]) -> Query:
    statuses, types, agents = tuple(map(Status, payload["statuses"])), tuple(payload["types"]), tuple(payload["agents"])
    more: dict[str, Any] = {name: payload[name] for name in ("search", "since", "until") if name in payload}
    more["jobs"] = tuple(payload.get("jobs", ()))
    return Query(statuses, types, payload["name"], agents, payload["tags"], payload["oldestFirst"], **more)


def _log(page: LogPage) -> list[Any]:
    raw = None if page.raw is None else b64encode(page.raw).decode()
    fields = [page.text, page.offset, page.next_offset, raw, page.complete, page.lost, page.encoding]
    return fields if page.tail is None else [*fields, page.tail]


def _log_of(payload: list[Any]) -> LogPage:
    text, offset, next_offset, raw, *rest = [*payload, None] if len(payload) == 3 else payload
    tail = rest.pop() if len(payload) == 8 else None
    return LogPage(text, offset, next_offset, None if raw is None else b64decode(raw), *rest, tail=tail)


VALUE = Codec()
ONE = Codec(lambda value: [value], lambda payload: payload[0])
ANSWER = Codec(read=Answer)
TASK = Codec(lambda task: [task and task_document(task)], lambda payload: payload[0] and task_from_document(payload[0]))
PAGE = Codec(
    lambda page: {"tasks": [task_document(task) for task in page.tasks], "next": page.next_cursor},
    lambda payload: Page([task_from_document(task) for task in payload["tasks"]], payload["next"]),
)
LOG = Codec(_log, _log_of)
PROGRESS = Codec(read=lambda payload: payload and Progress(Status(payload[0]), *payload[1:]))
COUNTS = Codec(dict, lambda payload: {Status(status): count for status, count in payload.items()})
SUBMISSION = Codec(Submission.as_request, _submission)
SUBMITTED = Codec(
    lambda one: [one.task_id, one.answer, one.reason] if one.reason else [one.task_id, one.answer],
    lambda payload: Submitted(payload[0], Answer(payload[1]), *payload[2:3]),
)
ATTEMPT = Codec(lambda one: [one.task_id, one.attempt], lambda payload: Attempt(*payload))
GRANT = Codec(read=lambda payload: (Answer(payload[0]), payload[1]))
CHANGED = Codec(
    lambda changed: [changed.answer, changed.sent_document(), changed.created],
    lambda payload: ChangeResult.received(Answer(payload[0]), *payload[1:]),
)
BYTES = Codec(lambda data: b64encode(data).decode(), b64decode)
TUPLE = Codec(read=tuple)
QUERY = Codec(_query, _query_of)
AUDIT_QUERY = Codec(asdict, lambda payload: AuditQuery(**payload))
# Older task-managers would refuse `projects`, and newer ones look them up.
AUDIT_ENTRY = Codec(
    lambda entry: {name: value for name, value in asdict(entry).items() if name != "projects"},
    lambda payload: AuditEntry(**payload),
)
