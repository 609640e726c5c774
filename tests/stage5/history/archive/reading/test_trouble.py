"""Reads while the archive is away, slow or damaged, and while output leaves Redis."""

import json
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from typing import Any

import pytest
from click.testing import CliRunner

from common.clock import SystemClock
from common.domain.errors import Unavailable, Unready
from common.domain.query import Query
from common.domain.status import Answer, Status
from dts_tools.cli.connection import Connection
from dts_tools.cli.root import root
from dts_tools.lab.until import until
from dts_tools.output.exit_codes import ExitCode
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.reading import guard
from stage5_ops.history.archive.reading.tasks import UNREAD
from tests.stage5.history.archive.reading.history import NOISE, History
from tests.stage5.system.runners.world import Visitor

pytestmark = pytest.mark.long

LIVE_PAGES = ("/", "/tasks", "/tasks?status=RUNNING", "/tasks/running", "/agents/agent-2", "/jobs")
LIVE_PAGES += ("/jobs/report-nested", "/jobs", "/schedules/nightly", "/workflows/open")  # type: ignore[assignment]


def _take_away(archive: Archive, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    """Let each transaction fail. Returns a list that gets an item for each."""
    asked = []

    def refuse(**_: object) -> None:
        asked.append("transaction")
        raise Unavailable("the archive's database is unavailable: connection refused")

    monkeypatch.setattr(archive.tables.connections, "transaction", refuse)
    return asked


def test_live_tasks_are_read_and_started_without_sql(
    history: History, local_archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    history.use(local_archive)
    history.moves.drop_stubs()
    newest = history.finish(history.submit("newest"), b"fresh")
    admin, asked = Visitor(history, "admin"), _take_away(local_archive, monkeypatch)
    history.workflow("new", {"a": {"job": "report"}})
    history.start("report")
    paths = [f"tasks/{one}{part}" for one in ("running", newest) for part in ("", "/history", "/log", "/explain")]
    for path in (*paths, "tasks?status=RUNNING&status=PENDING", "tasks?limit=1", "counts", "workflows/open"):
        assert admin.call(f"/api/v1/{path}").status == 200, path
    assert asked == []


def test_without_the_archive_nothing_is_missing_silently_and_live_pages_work(
    history: History, local_archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    history.use(local_archive)
    history.moves.drop_stubs()
    history.finish(history.submit("newest"), NOISE)
    history.moves.drop_output()
    _take_away(local_archive, monkeypatch)
    admin = Visitor(history, "admin")
    paths = (
        "tasks/large",
        "tasks/large/history",
        "tasks/newest",
        "tasks/newest/log",
        "tasks/unknown",
        "workflows/good",
    )
    for path in (*paths, "tasks?order=oldest", "tasks?status=FAILED", "jobs/report-nested/runs", "audit?verb=none"):
        seen = admin.call(f"/api/v1/{path}")
        assert (seen.status, "the archive's database" in seen.text) == (503, True), path
    first = admin.call("/api/v1/tasks").json
    assert [(task["taskId"], task["result"]) for task in first["tasks"]] == [("newest", UNREAD)]
    assert admin.call(f"/api/v1/tasks?cursor={first['nextCursor']}").status == 503
    assert history.service.count(Query(name="back")) == (0, False)
    for page in LIVE_PAGES:
        assert admin.page(page).status == 200, page
    history.put("report-nested", task={"content": "changed"})
    assert history.service.run_schedule("nightly", "ada").answer is Answer.OK


def test_dts_list_prints_the_tasks_in_redis_before_it_fails(
    history: History, local_archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    history.use(local_archive)
    history.moves.drop_stubs()
    newest = history.finish(history.submit("newest"), b"fresh")
    _take_away(local_archive, monkeypatch)
    result = CliRunner().invoke(root, ["list"], obj=Connection(history.service, SystemClock()))
    assert (result.exit_code, result.stdout.split("\t")[0]) == (ExitCode.UNREACHABLE, newest)
    assert result.stderr.endswith("dts: the archive's database is unavailable: connection refused.\n")


def test_a_live_workflow_is_shown_and_cancelled_without_the_archive(
    history: History, local_archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    history.use(local_archive)
    history.moves.drop_stubs()
    _take_away(local_archive, monkeypatch)
    for command in ("get open", "cancel open"):
        result = CliRunner().invoke(root, command, obj=Connection(history.service, SystemClock()))
        assert result.exit_code == ExitCode.OK, result.output


def test_a_missing_object_is_reported(history: History, archive: Archive) -> None:
    history.use(archive)
    history.moves.drop_output()
    archive.objects.delete([one.key for one in archive.tables.newest(["large"])["large"].outputs])
    admin = Visitor(history, "admin")
    for path in ("", "/log", "/log/raw", "/log/stream", "?logs=10"):
        seen = admin.call(f"/api/v1/tasks/large{path}")
        assert (seen.status, "the archive has no file" in seen.text) == (503, True), path
    for page in ("/tasks/large", "/tasks/large/log"):
        assert "the archive has no file" in admin.page(page).text
    assert admin.call("/api/v1/tasks/large/history").status == 200


def test_a_stream_goes_on_while_its_log_leaves_redis(history: History, local_archive: Archive) -> None:
    history.use(local_archive)
    steps = iter((history.moves.drop_output, history.moves.drop_stubs))
    headers, events = {"Authorization": f"Bearer {history.secrets['viewer']}"}, []
    with history.app.test_client().get("/api/v1/tasks/large/log/stream", headers=headers) as response:
        for part in response.iter_encoded():
            if part.startswith(b"event: "):
                events.append(json.loads(part.partition(b"data: ")[2]))
                next(steps, str)()
    assert not history.redis.exists("task:large")
    assert "".join(event["text"] for event in events[:-1]).encode() == NOISE
    assert (len(events) > 3, events[-1]["status"]) == (True, Status.SUCCESS)


@contextmanager
def _hanging() -> Iterator[tuple[list[Any], Any]]:
    """Yield the threads that have begun a read which does not return, and that read."""
    begun, answered = list[threading.Thread](), threading.Event()

    def read() -> None:
        begun.append(threading.current_thread())
        answered.wait(60)

    try:
        yield begun, read
    finally:
        answered.set()


def test_a_slow_archive_holds_only_a_few_threads_and_is_used_again_when_it_answers(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    monkeypatch.setattr(guard, "WITHIN", 0.01)
    monkeypatch.setattr(guard, "IN_TROUBLE", 0.01)
    guarded = guard.Guard("the database")
    with _hanging() as (begun, read), ThreadPoolExecutor(4) as callers:
        with pytest.raises(Unready, match="the database does not answer in time"):
            guarded.call(read)
        # Those who come later don't wait that long.
        monkeypatch.setattr(guard, "WITHIN", 600.0)
        calls = [callers.submit(guarded.call, read) for _ in range(3 * guard.SLOTS)]
        assert {type(call.exception(30)) for call in calls} == {Unready}
        until(lambda: len(begun) == guard.SLOTS, within=30)
    until(lambda: not any(thread.is_alive() for thread in begun), within=30)
    assert (len(begun), guarded.call(lambda: 7)) == (guard.SLOTS, 7)
