"""What release 0.2.0 stored is archived, leaves Redis, and reads the same as before."""

import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from common.redis_client.connect import connect
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.stage5.roles import WITHIN, Roles, roles
from tests.support.admin import AS_ADMIN
from tests.support.web import http_request
from tests.upgrade.conftest import SETTINGS, SourceOf

pytestmark = pytest.mark.long

TASKS: dict[str, dict[str, Any]] = {
    "retried": {"content": "echo attempt $TASK_ATTEMPT; test $TASK_ATTEMPT = 3", "retries": 2, "retryDelay": 0},
    "long": {"content": "head -c 400000 /dev/urandom | base64", "tags": {"team": "数据"}},
    "cut": {"content": "seq 100000", "outputLimit": 65_536},
    "binary": {"content": r"printf 'a\000\377\376 连接被拒绝'", "name": "<b>备份</b>"},
    "failed": {"content": "echo no >&2; test $TASK_ATTEMPT -gt 1", "requestId": "order-17"},
    "silent": {"content": ["true"]},
    "function": {"type": "CALL", "content": "math:sqrt", "args": [16]},
    "cancelled": {"content": "true", "delay": 86_400},
}
WORKFLOW = {
    "extract": {"content": "seq 1000"},
    "load": {"content": "wc -l < $TASK_NEEDS/extract/output", "needs": ["extract"]},
    "alarm": {"content": "true", "needs": ["load"], "when": "failure"},
}
LISTS = ("", "?status=SUCCESS", "?status=FAILED&status=CANCELLED", "?type=CALL", "?tag=schedule:nightly", "?limit=3")


def fill(system: Roles) -> None:
    """Store one of everything, and wait until all tasks have ended."""
    requests = [
        *(("POST", "/tasks", fields | {"taskId": task_id}) for task_id, fields in TASKS.items()),
        ("POST", "/tasks:cancel", {"taskIds": ["cancelled"]}),
        ("POST", "/workflows", {"workflowId": "etl", "tasks": WORKFLOW}),
        ("PUT", "/schedules/nightly", {"cron": "0 0 29 2 *", "task": {"content": "echo $TASK_SCHEDULED_AT"}}),
        ("POST", "/schedules/nightly/run", None),
    ]
    for request in requests:
        status, answer = system.ask(*request)
        assert status in (200, 201, 202), (request, answer)

    def ended() -> bool:
        statuses = [task["status"] for task in system.ask("GET", "/tasks")[1]["tasks"]]
        final = {"SUCCESS", "FAILED", "CANCELLED", "SKIPPED"}
        return len(statuses) == len(TASKS) + len(WORKFLOW) + 1 and set(statuses) <= final

    until(ended, WITHIN, every=0.1)


def paths(system: Roles) -> Iterator[str]:
    yield from (f"/tasks{query}" for query in LISTS)
    yield from ("/workflows", "/workflows/etl", "/schedules/nightly", "/audit")
    for task in system.ask("GET", "/tasks")[1]["tasks"]:
        path = f"/tasks/{task['taskId']}"
        yield from (path, f"{path}/history")
        for attempt in range(1, task["attempt"] + 1):
            yield from (f"{path}/log/raw?attempt={attempt}", f"{path}/log?attempt={attempt}&offset=3")
    yield "/tasks/retried/log/stream"


def answers(system: Roles, wanted: list[str]) -> dict[str, Any]:
    found = {}
    for path in wanted:
        answer = http_request("GET", f"{system.url}/api/v1{path}", headers=AS_ADMIN)
        assert answer.status == 200, (path, answer.data)
        found[path] = json.loads(answer.data) if "json" in answer.headers["Content-Type"] else answer.data
    return found


def known_to(old: Any, new: Any) -> Any:
    """Return `new` without the fields that later releases have added."""
    if isinstance(old, dict) and isinstance(new, dict):
        return {name: known_to(old[name], new[name]) for name in old if name in new}
    if isinstance(old, list) and isinstance(new, list) and len(old) == len(new):
        return list(map(known_to, old, new, strict=False))
    return new


@pytest.mark.needs("git history")
@pytest.mark.parametrize("archive_settings", ["postgres"], indirect=True)
def test_data_of_release_0_2_0_leaves_redis_and_reads_the_same(
    source_of: SourceOf, own_redis: OwnRedis, archive_settings: Mapping[str, str], tmp_path: Path
) -> None:
    url, old = own_redis().url, ("manager-1", "scheduler-1", "api-1", "agent-1")
    with roles(tmp_path, SETTINGS | {"DTS_REDIS_URL": url, "DTS_RPC_TIMEOUT": "60"}) as system, connect(url) as redis:
        system.start(*old, source=source_of("0.2.0"))
        fill(system)
        wanted = list(paths(system))
        of_old_release = answers(system, wanted)
        # That release listed a run as running until its scheduler next looked at the schedule.
        del of_old_release["/schedules/nightly"]["running"]
        for name in reversed(old):
            system.stop(name)
        system.start("manager-1", "api-1")
        before = answers(system, wanted)

        archive = {**archive_settings, "DTS_RETENTION": "1"}
        system.restart("manager-1", settings=archive)
        until(lambda: not redis.exists("tasks:all", "workflows:all"), WITHIN, what="all tasks to leave Redis")
        assert redis.keys("task:*:log:*") == redis.keys("task:*:history") == []
        after = until(lambda: answers(system, wanted), WITHIN)
        for path in wanted:
            assert after[path] == before[path], path
            assert known_to(of_old_release[path], after[path]) == of_old_release[path], path

        assert system.ask("POST", "/tasks", TASKS["failed"] | {"taskId": "failed"})[0] == 200
        system.start("scheduler-1", "agent-1")
        assert system.ask("POST", "/tasks:retry", {"taskIds": ["failed"]})[0] == 200
        until(lambda: system.ended_well("failed"), WITHIN)
        assert answers(system, [first := "/tasks/failed/log/raw?attempt=1"]) == {first: b"no\n"}
