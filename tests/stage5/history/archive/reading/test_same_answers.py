"""Every read gives the same answer at each step of a task's way from Redis to the archive."""

import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from itertools import takewhile
from typing import Any

import pytest
from click.testing import CliRunner
from flask.testing import FlaskClient

from common.domain.query import Query
from common.domain.status import Answer, Status
from dts_tools.cli.root import root
from stage5_ops.automation.late_runs.keys import LateKeys
from stage5_ops.history.archive.opening import Archive
from tests.stage5.history.archive.reading.history import BROKE, History
from tests.support.archives import SQLITE_ONLY
from tests.support.servers import RedisServer

pytestmark = pytest.mark.long

STEPS = ("archive", "drop_output", "evict", "drop_stubs")
FILTERS = (
    *("", "status=FAILED", "status=SUCCESS&status=RUNNING&status=CANCELLED", "status=PENDING", "type=python"),
    *("name=Backup", "name=report&status=FAILED", "agent=agent-2", "tag=team:a", "tag=team:a&tag=env:ü"),
    *("search=BACKUP", "search=数据", "job=report", "job=report*&status=SUCCESS", "job=zebra-job", "job=none"),
)
LOG_PARTS = (
    *("", "attempt=1", "offset=3&limit=7", "offset=65530&limit=100"),
    *("offset=999999", "offset=100&encoding=latin-1", "attempt=9"),
)
TAILS = ((-1, 4), (-5, 100), (-6, 100), (-70_000, 300), (-(10**6), 10**6))
"""Offsets from the end, and limits."""
WITH_OUTPUT = ("large", "cut", "binary", "gbk", "twice", "again", "cancelled", "late", "running", "unknown")
FOR_RUNNERS = re.compile(r"tasks\?(&|status|job|since|until).*|(tasks|workflows)/[^/?]+|jobs.*")
NOT_ABOUT_RUNS = re.compile(
    r"/(agents|apply|join-tokens|joined-agents|notifications|openapi\.json|secrets|tokens)\b"
    r"|/(approvals|bundles|calendars|deliveries|days|late-runs|problems|loans|projects|login|me|repair-rule|sessions)\b"
    r"|/(revisions|schema|year|artifacts)\b|:search"
)
"""The last three exist only with an archive, and have their own tests."""


class Reader:
    """Reads all there is."""

    def __init__(self, history: History, *, thorough: bool) -> None:
        self._history, self._thorough = history, thorough
        tasks = history.store.find(Query(oldest_first=True), 1000).tasks
        # One of each kind; the lists have all.
        kinds = {
            (task.spec.name, task.status, bool(task.workflow)) if task.job else task.task_id: task.task_id
            for task in tasks
        }
        self._tasks = list(kinds.values()) if thorough else ["large", "again", "bad.a", "bad.b"]
        self._workflows = [*dict.fromkeys(task.workflow for task in tasks if task.workflow), "unknown"]
        self._times = tasks[len(tasks) // 3].created_at, tasks[-9].created_at

    def read(self, callers: Sequence[str] = ("admin", "runner")) -> dict[str, Any]:
        found = {}
        for caller in callers:
            client, secret = self._history.app.test_client(), self._history.secrets[caller]
            found |= {f"{caller} {path}": _pages(client, secret, f"/api/v1/{path}") for path in self._of(caller)}
        return found | self._for_the_console()

    def _of(self, caller: str) -> list[str]:
        """A runner has its own lists and its own check of a run's job. After that check, it reads as others do."""
        return [path for path in self.paths() if caller != "runner" or FOR_RUNNERS.fullmatch(path)]

    def paths(self) -> Iterator[str]:
        since, until = self._times
        times = (f"since={since}", f"until={until}", f"since={since}&until={until}&status=SUCCESS")
        for asked in (*FILTERS, *times) if self._thorough else FILTERS[:2]:
            yield from (
                f"tasks?{asked}&order={order}&limit={17 if self._thorough else 40}" for order in ("newest", "oldest")
            )
        for task in (*self._tasks, "unknown"):
            yield from (f"tasks/{task}{part}" for part in ("", "/history", "/attempts", "/explain", "/approval"))
        for task in WITH_OUTPUT if self._thorough else WITH_OUTPUT[:2]:
            yield from (f"tasks/{task}/log?{part}" for part in LOG_PARTS)
            yield f"tasks/{task}/log/tail?offset=10000"
            yield from (f"tasks/{task}?logs=50", f"tasks/{task}/log/raw", f"tasks/{task}/log/stream")
        yield from (f"workflows/{one}{part}" for one in self._workflows for part in ("", "/steps?values=true"))
        yield from ("counts", "workflows?limit=4", "schedules", "schedules/nightly", "schedules/flow", "jobs")
        for job in ("report", "report-all", "report-nested", "report-removed", "zebra-job"):
            yield from (f"jobs/{job}", f"jobs/{job}/runs?limit=5", f"jobs/{job}/runs/1", f"jobs/{job}/followers")
        yield from ("jobs?failing=true", "open-work", "pauses", "repairs", "repairs/unknown")
        yield "open-work/if-cancelled?run=nightly&run=bad"
        for asked in ("", "verb=job", "user=ada", "about=cancelled", f"since={since}", f"until={until}"):
            yield f"audit?{asked}&limit=20"

    def _for_the_console(self) -> dict[str, Any]:
        service, (since, until) = self._history.service, self._times
        queries = [Query(), Query((Status.FAILED,)), Query(tags={"team": "a"}), Query(jobs=("report*",))]
        queries += [replace(query, **time) for query in queries for time in ({"since": since}, {"until": until})]
        overview = service.overview()
        return {
            "counted": [service.count(query) for query in queries],
            "tails": [service.read_log(task, 1, *tail) for task in WITH_OUTPUT for tail in TAILS],
            "progress": service.progress([*self._tasks, "unknown"]),
            "overview": (overview["counts"], overview["failed"]),
            "failing": service.find_schedules("", True, 10, ""),
        }


def _pages(client: FlaskClient, secret: str, path: str) -> list[Any]:
    """Return the answer, and those of all following pages."""
    found: list[Any] = []
    cursor = ""
    while True:
        headers = {"Authorization": f"Bearer {secret}"}
        with client.get(path + (f"&cursor={cursor}" if cursor else ""), headers=headers) as response:
            if not response.is_json:
                body = b"".join(takewhile(lambda part: part != b": still running\n\n", response.iter_encoded()))
                return [response.status_code, response.content_type, response.headers.get("Dts-Lost-Bytes"), body]
            page = response.get_json()
        assert response.status_code < 500, (path, page)
        cursor = page.pop("nextCursor", None)
        page.pop("instance", None)
        # Only the cursors of workflows have another form with an archive.
        found.append((response.status_code, page, bool(cursor) if "workflows" in path else cursor))
        if not cursor:
            return found
        assert len(found) < 100, path


def _differences(found: Mapping[str, Any], wanted: Mapping[str, Any]) -> None:
    assert found
    for name, answer in found.items():
        assert answer == wanted[name], name


def _only_live_tasks_are_in_redis(history: History) -> bool:
    workflows = {history.redis.hget(key, "workflow") for key in history.redis.keys("task:*") if key.count(":") == 1}
    return not history.redis.exists("task:large", "task:twice:history", "workflow:good") and "bad" not in workflows


def test_the_most_common_reads_are_the_same_from_the_archive(history: History, local_archive: Archive) -> None:
    reader = Reader(history, thorough=False)
    wanted = reader.read(["admin"])
    history.use(local_archive)
    history.moves.drop_output()
    _differences(reader.read(["admin"]), wanted)
    history.moves.drop_stubs()
    assert _only_live_tasks_are_in_redis(history)
    # The list of late runs forgets old ones.
    assert history.redis.delete(LateKeys(history.keys).runs)
    _differences(reader.read(["admin"]), wanted)


@pytest.mark.parametrize(
    ("archive_settings", "steps"),
    [
        # The steps differ only in what Redis still has. The last one reads all there is from the archive.
        pytest.param("postgres", ["drop_stubs"], id="postgres"),
        pytest.param("sqlite", ["evict"], id="sqlite"),
        pytest.param("sqlite", STEPS, id="sqlite-all"),
    ],
    indirect=["archive_settings"],
)
def test_all_reads_are_the_same_after_each_step(history: History, archive: Archive, steps: Sequence[str]) -> None:
    reader = Reader(history, thorough=True)
    wanted = reader.read()
    history.use(archive)
    for step in steps:
        getattr(history.moves, step)()
        _differences(reader.read(("admin", "runner") if step in STEPS[2:] else ["admin"]), wanted)
    assert _only_live_tasks_are_in_redis(history) == ("drop_stubs" in steps)


def test_reads_stay_the_same_after_retries_of_archived_tasks(history: History, local_archive: Archive) -> None:
    history.use(local_archive)
    history.moves.drop_stubs()
    before = history.service.read_log("again", 1)
    assert history.service.retry(["again", "cut", "cancelled"], "api-1") == [Answer.OK] * 3
    assert history.service.retry_workflow("bad", "api-1") is Answer.OK
    history.finish("again", b"after the retry\n" * 40, BROKE, "agent-2")
    history.finish("bad.a", b"now it works\n")
    assert history.service.read_log("again", 1) == before
    failed = [task.task_id for task in history.service.find(Query((Status.FAILED,)), 100).tasks]
    assert (failed[0], failed.count("again"), "cut" in failed) == ("again", 1, False)
    reader = Reader(history, thorough=False)
    wanted = reader.read(["admin"])
    for step in (STEPS[0], STEPS[-1]):
        getattr(history.moves, step)()
        _differences(reader.read(["admin"]), wanted)


def test_the_comparison_has_every_route_that_reads_runs(history: History) -> None:
    adapter = history.app.url_map.bind("localhost")
    read = {
        adapter.match(f"/api/v1/{path.partition('?')[0]}", return_rule=True)[0].rule
        for path in Reader(history, thorough=True).paths()
    }
    routes = {rule.rule for rule in history.app.url_map.iter_rules() if "GET" in (rule.methods or ())}
    assert {one for one in routes - read if one.startswith("/api/v1/") and not NOT_ABOUT_RUNS.search(one)} == set()


COMMANDS = (
    *("get large --json", "get bad.b --json", "get unknown", "logs cut", "logs twice --attempt 1", "logs gbk -f"),
    *("list --limit 1000 --json", "list --status FAILED --oldest-first --json", "workflow list --json"),
    *("workflow show bad --json", "schedule list --json", "schedule show flow --json", "audit --json"),
    *("cancel large --json", "retry large --json", "logs good", "wait bad --json", "get report --json", "logs nightly"),
)


def _dts(command: str, redis_at: RedisServer, variables: Mapping[str, str]) -> tuple[int, bytes, str]:
    result = CliRunner().invoke(root, command.split(), env={"DTS_REDIS_URL": redis_at.url, **variables})
    return result.exit_code, result.stdout_bytes, " ".join(result.stderr.split())


@SQLITE_ONLY
def test_commands_on_redis_read_the_archive_with_its_settings(
    history: History, archive: Archive, archive_settings: Mapping[str, str], redis_at: RedisServer
) -> None:
    wanted = {command: _dts(command, redis_at, {}) for command in COMMANDS}
    assert [command for command, (code, *_) in wanted.items() if code == 2] == []
    history.use(archive)
    history.moves.drop_stubs()
    _differences({command: _dts(command, redis_at, archive_settings) for command in COMMANDS}, wanted)
    assert _dts("retry cut", redis_at, archive_settings)[0] == 0


def test_commands_without_its_settings_say_so(
    history: History, local_archive: Archive, redis_at: RedisServer, tmp_path: Any
) -> None:
    history.use(local_archive)
    history.moves.drop_stubs()
    for command in ("get large", "logs large", "list", "workflow show good", "retry cut", "cancel cut"):
        code, printed, error = _dts(command, redis_at, {})
        assert (code, printed) == (5, b""), command
        assert "set DTS_ARCHIVE_URL and DTS_ARCHIVE_FILES" in error
    assert _dts("get running", redis_at, {})[::2] == _dts("list --status RUNNING", redis_at, {})[::2] == (0, "")
    assert "this may be incomplete" in _dts("schedule show nightly", redis_at, {})[2]
    misspelt = {"DTS_ARCHIVE_URL": f"sqlite:///{tmp_path}/other.db", "DTS_ARCHIVE_FILES": str(tmp_path)}
    assert "has no archive" in _dts("get large", redis_at, misspelt)[2]
    assert not (tmp_path / "other.db").exists()
