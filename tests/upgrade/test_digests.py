"""A request that is repeated after an upgrade is the same request. The digests here are those of 990d8d37."""

from typing import Any

import pytest

from common.domain.task import Submission
from common.features.schedules.schedule import Schedule
from common.features.workflows.workflow import Workflow
from stage5_ops.automation.jobs.model import Job

pytestmark = pytest.mark.long

CALL: dict[str, Any] = {
    "name": "all", "type": "CALL", "content": "shop:charge", "args": [1], "kwargs": {"b": 2, "a": 1},
    "env": {"B": "2", "A": "1"}, "timeout": 5, "retries": 2, "retryDelay": 3, "maxRetryDelay": 9, "backoff": "fixed",
    "outputLimit": 2048, "outputEncoding": "gbk", "onAgentLost": "wait", "labels": {"b": "2", "a": "1"},
    "strategy": "random", "tags": {"b": "2", "a": "1"}, "priority": 7, "startWithin": 60, "memory": "1GiB",
    "processes": 9, "cwd": "/srv", "scriptEncoding": "latin-1", "limits": {"b": 2, "a": 1},
    "notify": "https://example.com/hook", "user": "shop", "secrets": {"D": "d", "C": "c"},
    "secretFiles": {"F": "f", "E": "e"}, "reuse": True, "dependencies": "project", "sandbox": True, "maxLost": 1,
    "files": "sha256:" + "0" * 64, "submits": True, "returns": "json", "retryOn": ["OSError"], "encoded": [0],
}  # fmt: skip
ALONE = {"needs": ["a"], "when": "always", "lateAfter": 60, "delay": 1, "project": "shop", "requestId": "r"}
STEPS = {"tasks": {"first": {"content": "true"}, "all": CALL | {"needs": ["first"]}}}
PINNED: dict[str, Submission | Workflow | Schedule | Job] = {
    "bd03c83eaf02103f4ec0704e": Submission.of(content="true"),
    "ba125cab05220badf8ae155a": Submission.of(content=["ls", "/"], cwd="/srv", user=""),
    "821af88508cd1b7af007afd8": Submission.of(content="true", startAt="2027-01-01T00:00Z", startBy="2027-01-02T00:00Z"),
    "4d31e26fc65dfd718a0a5164@shop": Submission.of(**CALL, **ALONE),
    "11954c37565b9c6d8923edee": Workflow.of(STEPS),
    "b16ffe6940590e245fe434f0": Schedule.of({"cron": "0 3 * * *", "task": CALL}),
    "fc9cc538be1348c346ff9c8e": Job.of({"task": CALL}),
    "4b8e2fceb07a8a772a2c22b3": Job.of({"workflow": STEPS}),
}


@pytest.mark.parametrize("digest", PINNED)
def test_a_digest_is_as_released(digest: str) -> None:
    """If this fails: a new field lacks its `FieldRules`, or the order of the fields has changed."""
    assert PINNED[digest].digest() == digest
