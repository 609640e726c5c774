"""Request bodies from different programs and from Windows: byte order marks, encodings, compression and null."""

import gzip
import json
import zlib
from typing import Any

import pytest

from tests.stage4.api.conftest import ApiBackend, ApiClient

TASKS = "/api/v1/tasks"
BODY = {"content": "echo grüße 你好"}
TEXT = json.dumps(BODY, ensure_ascii=False)


@pytest.mark.parametrize(
    ("body", "headers"),
    [
        (TEXT.encode("utf-8-sig"), {}),
        (TEXT.encode(), {"Content-Type": "application/json; charset=ISO-8859-1"}),
        (gzip.compress(TEXT.encode(), mtime=0), {"Content-Encoding": "gzip"}),
        (gzip.compress(TEXT.encode("utf-8-sig"), mtime=0), {"Content-Encoding": "GZIP"}),
        (b" \r\n" + TEXT.encode() + b"\r\n", {"Content-Encoding": "identity"}),
        (json.dumps({**BODY, "retries": 2.0, "env": None, "type": "shell", "taskId": None}).encode(), {}),
    ],
)
def test_a_task_is_accepted_in_any_common_encoding(
    api: ApiClient, backend: ApiBackend, body: bytes, headers: dict[str, str]
) -> None:
    answer = api("POST", TASKS, body, headers)
    assert answer.status == 201, answer.body
    task = backend.store.get(answer.json["taskId"])
    assert task
    assert (task.spec.content, task.spec.type, task.spec.env) == (BODY["content"], "SHELL", {})


@pytest.mark.parametrize(
    ("body", "headers", "status", "message"),
    [
        (TEXT.encode("utf-16"), {}, 400, "the body is not UTF-8 but UTF-16"),
        (TEXT.encode("utf-16-be"), {}, 400, "or UTF-16 without a byte order mark"),
        (TEXT.encode("gbk", errors="replace"), {}, 400, "the body is not UTF-8"),
        (
            '{"content": "grüße"}'.encode("latin-1"),
            {"Content-Type": "application/json; charset=latin-1"},
            400,
            "not UTF-8",
        ),
        (zlib.compress(TEXT.encode()), {"Content-Encoding": "deflate"}, 415, "compressed with 'deflate'"),
        (TEXT.encode(), {"Content-Encoding": "gzip"}, 400, "Content-Encoding is gzip, but the body is not"),
        (gzip.compress(TEXT.encode(), mtime=0)[:-9], {"Content-Encoding": "gzip"}, 400, "incomplete"),
        (gzip.compress(b" " * 10**7, mtime=0), {"Content-Encoding": "gzip"}, 413, "limit"),
    ],
)
def test_an_unreadable_body_is_refused_with_the_reason(
    api: ApiClient, body: bytes, headers: dict[str, str], status: int, message: str
) -> None:
    answer = api("POST", TASKS, body, headers)
    assert answer.status == status, answer.body
    assert message in answer.json["detail"]


@pytest.mark.parametrize(
    "more",
    [{"filter": None, "limit": None, "cursor": None}, {"limit": 10.0}],
)
def test_null_means_that_a_field_is_not_set(api: ApiClient, more: dict[str, Any]) -> None:
    task_id = api.submit(tags={"owner": "Ann Lee: ops"})
    answer = api("POST", f"{TASKS}:cancel", {"taskIds": [task_id], **more})
    assert [result["status"] for result in answer.json["results"]] == [200]


def test_filters_accept_different_spellings(api: ApiClient) -> None:
    task_id = api.submit(tags={"负责人": "Ann Lee: ops"})
    for query in ("tag=负责人:Ann+Lee:+ops", "status=pending", "type=shell"):
        assert [task["taskId"] for task in api("GET", f"{TASKS}?{query}").json["tasks"]] == [task_id]
    answer = api("GET", f"{TASKS}?tag=owner")
    assert answer.json["detail"] == "tag.0: must be name:value, like owner:Ann Lee"
    body = {"filter": {"status": ["pending"], "type": ["shell"], "name": None}, "cursor": None}
    assert [one["taskId"] for one in api("POST", f"{TASKS}:cancel", body).json["results"]] == [task_id]
