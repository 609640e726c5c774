"""The JSON logs of a whole stage 5 show the way of a task through all processes."""

import json
import os
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any

import pytest

from common.domain.status import Status
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import RoleCounts, stage
from dts_tools.lab.until import until
from tests.stage4.clients import ClusterApis
from tests.support.forks import DTS

ONE_OF_EACH = RoleCounts(agents=1, schedulers=1, managers=1, apis=1)
WITHIN = 30.0

pytestmark = pytest.mark.long


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    return tmp_path_factory.mktemp("whole") / "home"


@pytest.fixture(scope="module")
def apis(home: Path, binary_of: Callable[[str], Path]) -> Iterator[ClusterApis]:
    binary_of("embedded")
    with Cluster.owned(
        home, stage("5"), sizes=ONE_OF_EACH, env={"DTS_SESSION": "60", "DTS_RPC_TIMEOUT": "30"}
    ) as cluster:
        apis = ClusterApis(cluster)
        yield apis
        apis.redis.close()


def traced(home: Path, task_id: str, last: str) -> list[Mapping[str, Any]]:
    """Return the output of `dts trace` once it has the manager's `last` event."""
    kept = {name: value for name, value in os.environ.items() if not name.startswith("DTS_")}

    def response() -> list[Mapping[str, Any]]:
        ran = DTS.run(["trace", task_id, "--json"], {**kept, "DTS_HOME": str(home)}, 60)
        assert ran.returncode == 0, ran.stderr
        events: list[Mapping[str, Any]] = json.loads(ran.stdout)["events"]
        assert last in what(events, "manager-1")
        return events

    return until(response, WITHIN)


def what(events: list[Mapping[str, Any]], who: str) -> list[str]:
    """Return the events of one process."""
    return [one["event"] for one in events if one["who"] == who]


def test_the_trace_of_a_task_has_all_processes(apis: ClusterApis, home: Path) -> None:
    response = apis.submit("test $TASK_ATTEMPT = 2", retries=1, retryDelay=0.01)
    (task,) = apis.ended([response.body["taskId"]])
    events = traced(home, task.task_id, "applied: SUCCESS")
    assert what(events, "api-1") == ["submitted by api-1/admin: OK"]
    assert what(events, "scheduler-1") == ["dispatched", "dispatched"]
    assert what(events, "agent-1") == ["started", "ended FAILED (EXIT_CODE)", "started", "ended SUCCESS"]
    # Several threads log these, each after its change is stored, so the lines can overtake each other.
    assert sorted(text for text in what(events, "manager-1") if text != "applied: RUNNING") == [
        "applied: FAILED, now PENDING",
        "applied: SUCCESS",
        "asked to start: OK",
        "asked to start: OK",
        "submitted by api-1/admin: OK",
    ]
    assert what(events, "store")[0] == "submit → PENDING"
    assert what(events, "store")[-1] == "report → SUCCESS"
    asked = {one["more"].get("request_id") for one in events if one["event"].startswith("submitted")}
    assert asked == {response.headers["X-Request-Id"]}
    assert {one["attempt"] for one in events if one["who"] == "agent-1"} == {1, 2}


def test_a_cancel_can_be_traced_from_the_api_to_the_end_of_the_command(apis: ClusterApis, home: Path) -> None:
    task_id = apis.submit("echo begun; sleep 300").body["taskId"]
    # A task is RUNNING before its agent has started it.
    until(lambda: apis.store.read_log(task_id, 1).text, WITHIN)
    assert apis.ask("DELETE", f"/api/v1/tasks/{task_id}").status == 202
    until(lambda: (task := apis.store.get(task_id)) and task.status is Status.CANCELLED, WITHIN)
    events = traced(home, task_id, "applied: CANCELLED")
    assert "cancelled by api-1/admin: REQUESTED" in what(events, "api-1")
    assert "cancelled by api-1/admin: REQUESTED" in what(events, "manager-1")
    assert what(events, "agent-1") == ["started", "cancelling", "ended CANCELLED (CANCELLED)"]


def test_every_line_of_every_process_is_an_object_with_its_source(apis: ClusterApis) -> None:
    secrets = [apis.cluster.environment["DTS_API_TOKEN"]]
    apis.ended([apis.submit("echo s3cret-content", name="s3cret-name").body["taskId"]])
    for member in apis.cluster.members():
        if member.role == "redis":
            continue
        text = apis.cluster.log(member.name).read_text()
        lines = [json.loads(line) for line in text.splitlines()]
        assert lines
        assert {(line["role"], line["member"]) for line in lines} == {(member.role, member.name)}
        assert all({"time", "level", "logger", "event", "pid", "host"} <= set(line) for line in lines)
        assert not [secret for secret in [*secrets, "s3cret-content", "s3cret-name"] if secret in text]
