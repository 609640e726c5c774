"""Lists, counts and the audit log give the same answers from the database as from Redis."""

import json
import random
from collections.abc import Callable, Iterator
from dataclasses import replace
from typing import Any

import pytest

from common.domain.errors import InvalidTask
from common.domain.query import Query
from common.domain.status import Status
from common.features.audit.entry import AuditEntry, AuditQuery
from common.features.queries.search import TaskFinder
from common.store.tasks import TaskStore
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import audit
from stage5_ops.history.archive.sql.lists import filters, finding
from stage5_ops.history.archive.sql.records import ArchivedTask, AuditRecord
from stage5_ops.history.archive.sql.schema import tasks
from tests.stage5.history.archive.sql.made import DAY, NOW, task

pytestmark = pytest.mark.long

NAMES = ("Report", "report-eu", "Straße", "同步订单", "100%", "a_b", 'say "hi"', "nul\0byte", "")
SOME = (Status.FAILED, Status.CANCELLED)
QUERIES = [
    Query(),
    Query(SOME),
    Query((Status.RUNNING,)),
    Query(types=("CALL",)),
    Query(types=("shell",)),
    Query(agents=("a", "B")),
    Query(SOME, agents=("b",)),
    Query(tags={"team": "数据", "n": "1"}),
    Query(tags={"team": ""}),
    *(Query(name=name) for name in ("Rep", "rep", "同步", "a_", "%", "nul\0")),
    *(Query(name=name) for name in ("app:Greet", "app:greet", "app:", "app", "pp:Greet", "a:")),
    Query(search="P:GREET"),
    *(
        Query(search=part)
        for part in ("REPORT", "STRASSE", "订单", "步订单", "%", "a_b", '"hi"', "l\0b", "t\nb", "b-1")
    ),
    *(Query(jobs=jobs) for jobs in (("etl",), ("e*",), ("*",), ("E*", "e.l"), ("e_l",), ("none",))),
    Query(SOME, jobs=("e*",), search="report"),
    Query(since=(NOW + DAY) / 1000, until=(NOW + 3 * DAY) / 1000),
    Query(SOME, since=(NOW + 1) / 1000, until=(NOW + 3 * DAY - 1) / 1000),
    Query(agents=("a",), since=(NOW + DAY) / 1000, until=(NOW + DAY) / 1000),
    Query(since=NOW / 1000 + 9, until=NOW / 1000),
]


def invented(count: int) -> Iterator[ArchivedTask]:
    """Yield tasks of which many have the same time, and whose ids sort differently in a language's order."""
    pick = random.Random(1).choice
    for number in range(count):
        created = NOW + pick(range(5)) * DAY + pick((-1, 0, 0, 1))
        yield task(
            f"{pick(('a', 'B', 'b-', 'a.', 'Z_'))}{number}",
            created,
            created + pick((0, 1, DAY)),
            status=pick(("SUCCESS", "SUCCESS", "FAILED", "CANCELLED")),
            name=pick(NAMES),
            type=pick(("SHELL",) * 20 + ("CALL",)),
            content=("app:Greet", "app:greet", "a:b")[number % 3],
            agent=pick(("a", "b", "B", "")),
            job=pick(("", "etl", "e.l", "Etl", "mail")),
            tags=json.dumps({"team": pick(("数据", "web")), "n": pick("123")}),
        )


def pages(read: Callable[[str], tuple[list[Any], str]]) -> list[Any]:
    found, cursor = read("")
    while cursor:
        more, cursor = read(cursor)
        found += more
    return found


@pytest.mark.parametrize("small", [False, pytest.param(True, marks=pytest.mark.long)], ids=["usual", "tiny-windows"])
def test_every_filter_finds_what_redis_finds(
    archive: Archive, store: TaskStore, monkeypatch: pytest.MonkeyPatch, small: bool
) -> None:
    if small:
        # So that these few tasks take all three steps of a search.
        for name, value in {"FIRST_WINDOW": 2, "FEW": 15, "WINDOWS": (5, 11)}.items():
            monkeypatch.setattr(finding, name, value)
    database, finder, made = archive.tables, TaskFinder(store.redis, store.keys), list(invented(100))
    database.store(made)
    for one in made:
        store.redis.hset(store.keys.task(one.task_id), mapping=dict(one.fields))  # type: ignore[arg-type]
        store.redis.zadd(store.keys.all_tasks, {one.task_id: one.created_ms})
        store.redis.zadd(store.keys.index(Status(one.status)), {one.task_id: one.ended_ms})

    def listed(query: Query) -> list[str]:
        return [entry.task_id for entry in pages(lambda cursor: database.find(query, 17, cursor))]

    for query in QUERIES:
        expected = finder.find(query, 1000).task_ids
        assert listed(query) == expected, query
        assert listed(replace(query, oldest_first=True)) == expected[::-1], query
        if not small:
            assert database.count(query) == (len(expected), True), query
            cursor = finder.find(query, 3).next_cursor
            assert database.find(query, 3).next_cursor == cursor, query
            with database.reading() as connection:
                assert len(connection.execute(tasks.select().where(*filters.conditions(query))).all()) == len(expected)
    assert database.find(Query(), 5, f"{'9' * 400}:\0") == database.find(Query(), 5)
    with pytest.raises(InvalidTask, match="not a cursor"):
        database.find(Query(), 5, "yesterday")


def test_the_first_page_has_the_successes_of_an_agent_that_left_long_ago(
    archive: Archive, monkeypatch: pytest.MonkeyPatch
) -> None:
    for name, value in {"FIRST_WINDOW": 2, "FEW": 5, "WINDOWS": (5,)}.items():
        monkeypatch.setattr(finding, name, value)
    archive.tables.store([task(f"t{at}", NOW + at, agent="old" if at < 10 else "new") for at in range(50)])
    page = archive.tables.find(Query((Status.SUCCESS,), agents=("old",)), 3)
    assert [entry.task_id for entry in page.entries] == ["t9", "t8", "t7"]


def test_the_audit_log_is_found_as_in_redis(
    archive: Archive, store: TaskStore, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(audit, "MAX_SCANNED", 7)
    pick, database = random.Random(2).choice, archive.tables
    verbs, users = ("task.cancel", "task.cancel.all", "tasks.x", "refused"), ("api/ann", "cli/Ann", "cli/王\0", "")
    store.audit([AuditEntry(pick(verbs), pick((["a", "b"], ["ab"], [])), pick(users)) for _ in range(40)])
    stream: Any = store.redis.xrange(store.keys.audit)
    records = [AuditRecord(*entry) for entry in stream]
    assert database.last_audit_id() == ""
    database.store_audit(records[:30])
    database.store_audit(records)
    assert database.last_audit_id() == records[-1].entry_id
    assert database.audit_page(AuditQuery(), 1) == ([records[-1]], records[-1].entry_id)

    def listed(query: AuditQuery) -> list[str]:
        return [record.entry_id for record in pages(lambda cursor: database.audit_page(query, 4, cursor))]

    middle = store.audit_page(AuditQuery(), 20)[0][-1]["at"]
    for query in (
        *(AuditQuery(verb=verb) for verb in ("", "task", "task.cancel", "task.can", "refused")),
        *(AuditQuery(user=user, verb="task") for user in ("ann", "王\0")),
        AuditQuery(about="a", user="Ann"),
        AuditQuery(since=middle),
        AuditQuery(until=middle),
    ):
        assert listed(query) == [entry["entryId"] for entry in store.audit_page(query, 100)[0]], query
