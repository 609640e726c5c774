"""The calls and answers of RPC. Releases with the same store format exchange them during an upgrade."""

from collections.abc import Callable, Mapping
from typing import Any, cast

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import BadMessage
from common.domain.ids import IdGenerator
from common.domain.query import Query
from common.domain.responses import LogPage, Page
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.features.audit.entry import AuditQuery
from common.features.operations import codecs
from common.features.queries.documents import task_document
from common.features.queries.reader import Progress
from common.rpc.client import RpcClient
from common.service.store_service import StoreService
from common.service.tasks import TaskService
from common.store.start import Attempt
from common.store.tasks import TaskStore
from dts_client.status import Submitted
from stage4_api.manager.service import RemoteService, rpc_methods

QUERY = {"statuses": ["FAILED"], "name": "n", "tags": {"a": "b"}, "oldestFirst": True}
LOG_PAGE = {
    "text": "?", "offset": 5, "nextOffset": 6, "raw": "/w==", "complete": False, "lost": 0, "encoding": "gbk", "tail": 9
}  # fmt: skip
AT = "2026-01-01T00:00:00.000Z"
CALLS: list[tuple[Callable[[TaskService], Any], str, dict[str, Any], bool, Any, Any]] = [
    (
        lambda service: service.submit_all([Submission.of(content="true", task_id="t", retries=2)], "me"),
        *("submit", {"submissions": [{"content": "true", "taskId": "t", "retries": 2}], "by": "me"}, True),
        *([["t", "OK", ""]], [Submitted("t", Answer.OK)]),
    ),
    (
        lambda service: service.submit_all([Submission.of(content="true")], "me"),
        *("submit", {"submissions": [{"content": "true"}], "by": "me"}, False),
        *([["t", "FULL", ""]], [Submitted("t", Answer.FULL)]),
    ),
    (
        lambda service: service.find(Query((Status.FAILED,), name="n", tags={"a": "b"}, oldest_first=True), 5, "1:t"),
        *("find", {"query": QUERY, "limit": 5, "cursor": "1:t"}, True),
        *({"tasks": [], "next": "2:u"}, Page([], "2:u")),
    ),
    (
        lambda service: service.read_log("t", 1, 5, 10),
        *("log", {"task_id": "t", "attempt": 1, "offset": 5, "limit": 10}, True),
        *(LOG_PAGE, LogPage("?", 5, 6, b"\xff", complete=False, encoding="gbk", tail=9)),
    ),
    (
        lambda service: service.progress(["t", "u"]),
        *("standings", {"task_ids": ["t", "u"]}, True),
        *([["RUNNING", AT, 1], None], [Progress(Status.RUNNING, AT, 1), None]),
    ),
    (
        lambda service: service.start([Attempt("t", 2)], "agent-1", "b"),
        *("start", {"attempts": [["t", 2]], "agent": "agent-1", "boot": "b"}, True),
        *([["OK", {"taskId": "t"}]], [(Answer.OK, {"taskId": "t"})]),
    ),
    (
        lambda service: service.cancel(["t"], "me"),
        *("cancel", {"task_ids": ["t"], "by": "me"}, True),
        *(["REQUESTED"], [Answer.REQUESTED]),
    ),
    (lambda service: service.retry(["t"], "me"), "retry", {"task_ids": ["t"], "by": "me"}, False, ["OK"], [Answer.OK]),
    (
        lambda service: service.retry(["t"], "me", followers=False),
        *("retry", {"task_ids": ["t"], "by": "me", "followers": False}, False),
        *(["OK"], [Answer.OK]),
    ),
    (lambda service: service.get("t"), "tasks", {"task_id": "t"}, True, None, None),
    (lambda service: service.history("t"), "history", {"task_id": "t"}, True, [{"verb": "start"}], [{"verb": "start"}]),
    (lambda service: service.explain("t"), "explain", {"task_id": "t"}, True, {"because": "x"}, {"because": "x"}),
    (lambda service: service.counts(), "counts", {}, True, {"PENDING": 3}, {Status.PENDING: 3}),
    (lambda service: service.drain("a", "me"), "drain", {"agent": "a", "by": "me"}, True, "SAME", Answer.SAME),
    (lambda service: service.resume("a", "me"), "resume", {"agent": "a", "by": "me"}, True, "OK", Answer.OK),
]


class StubManager:
    """Answers one call as told, and keeps what it was sent."""

    def __init__(self, answer: Any) -> None:
        self.answer = answer

    def call(self, method: str, arguments: Mapping[str, Any], *, repeatable: bool, private: bool = False) -> Any:
        self.called = method, as_json(arguments), repeatable
        return self.answer


def as_json(value: Any) -> Any:
    """The value as the other side reads it."""
    if isinstance(value, Mapping):
        return {str(name): as_json(one) for name, one in value.items()}
    return [as_json(one) for one in value] if isinstance(value, list | tuple) else value


@pytest.mark.parametrize(("call", "method", "arguments", "again", "answer", "result"), CALLS)
def test_a_caller_sends_the_call_and_reads_the_answer(
    call: Callable[[TaskService], Any], method: str, arguments: dict[str, Any], again: bool, answer: Any, result: Any
) -> None:
    manager = StubManager(answer)
    assert call(RemoteService(cast("RpcClient", manager))) == result
    assert manager.called == (method, arguments, again)


def test_a_manager_reads_the_call_and_sends_the_answer(redis: Redis) -> None:
    store = TaskStore(redis)
    answers = rpc_methods(StoreService(store, IdGenerator(SystemClock())))
    assert as_json(answers["submit"]({"submissions": [{"content": "true", "taskId": "t"}], "by": "api"})) == [
        ["t", "OK", ""]
    ]
    task = answers["tasks"]({"task_id": "t"})
    stored = store.get("t")
    assert stored
    assert task == task_document(stored)
    assert as_json(answers["standings"]({"task_ids": ["t", "none"]})) == [["PENDING", task["updatedAt"], 0], None]
    assert answers["find"]({"query": QUERY, "limit": 5, "cursor": ""}) == {"tasks": [], "next": ""}
    assert answers["log"]({"task_id": "t", "attempt": 1, "offset": 0, "limit": 10}).keys() == LOG_PAGE.keys()
    assert answers["cancel"]({"task_ids": ["t"], "by": "api"}) == ["OK"]


def test_a_manager_names_the_argument_that_a_call_lacks(redis: Redis) -> None:
    answers = rpc_methods(StoreService(TaskStore(redis), IdGenerator(SystemClock())))
    with pytest.raises(BadMessage, match=r"cancel: missing .* 'by'"):
        answers["cancel"]({"task_ids": ["t"]})


def test_a_query_has_only_the_filters_that_are_set() -> None:
    filters = {"search": "s", "since": 0.0, "until": 2.0, "jobs": ["j"]}
    for codec, query, payload in (
        (codecs.QUERY, Query(), {}),
        (codecs.QUERY, Query(search="s", since=0, until=2, jobs=("j",)), filters),
        (codecs.AUDIT_QUERY, AuditQuery(user="ada"), {"user": "ada"}),
    ):
        assert as_json(codec.write(query)) == payload
        assert codec.read(payload) == query
