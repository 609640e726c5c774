"""Searches in the archive's excerpts give the same answers in both databases, with the index and without it."""

import secrets
from collections.abc import Iterator, Mapping, Sequence
from contextlib import closing

import pytest
import sqlalchemy as sa

from common.domain.query import Query
from common.domain.status import Status
from stage5_ops.history.archive.opening import Archive
from stage5_ops.history.archive.sql import schema
from stage5_ops.history.archive.sql.database import ArchiveDatabase
from stage5_ops.history.archive.sql.lists import finding
from stage5_ops.history.archive.sql.records import ArchivedOutput, ArchivedTask
from stage5_ops.history.archive.sql.search import text_index
from stage5_ops.history.archive.sql.search.excerpts import HEAD, TAIL, excerpt_of
from stage5_ops.history.archive.sql.search.search_text import MatchingLine, SearchRequest, matching_line
from stage5_ops.history.archive.sql.text_search import TextSearch

pytestmark = pytest.mark.long

LOGS = {
    "refused": b"starting\n\x1b[31mConnection \x1b[1mREFUSED\x1b[0m by db-1\r\nbye\n",
    "apart": b"connection made\nnothing refused\n",
    "chinese": "错误：数据库连接失败\n".encode(),
    "signs": b'100% done, a_b, it\'s "quoted" C:\\temp *\n',
    "no-signs": b"100 done, axb, its quoted\n",
    "binary": b"before\0after \xff\xfe end\n",
    "german": "Die STRAßE ist ÜBERFÜLLT\n".encode(),
}
FOUND = {
    "connection refused": ["refused"],
    "NECTION": ["apart", "refused"],
    "数据库": ["chinese"],
    "连接": ["chinese"],
    "败": ["chinese"],
    "接连": [],
    "100%": ["signs"],
    "%": ["signs"],
    "a_b": ["signs"],
    "it's": ["signs"],
    '"quoted"': ["signs"],
    "c:\\temp *": ["signs"],
    "done.*": [],
    "made OR bye": [],
    "before\0after": ["binary"],
    "strasse ist überfüllt": ["german"],
    "31m": [],
}


def excerpt(log: bytes, encoding: str = "") -> str:
    return excerpt_of(len(log), lambda offset, length: log[offset : offset + length], encoding).text


def task(task_id: str, number: int, *logs: bytes, revision: int = 1, **fields: str) -> ArchivedTask:
    outputs = [ArchivedOutput(attempt, len(log), excerpt=excerpt(log)) for attempt, log in enumerate(logs, 1)]
    return ArchivedTask(
        task_id, 1000 * number, 1000 * number + 1, revision, {"status": "SUCCESS"} | fields, (), outputs
    )


def search(
    tables: ArchiveDatabase, text: str, query: Query | None = None, limit: int = 50, jobs: Sequence[str] | None = None
) -> list[tuple[str, MatchingLine]]:
    """These logs are short, so a quick search must find the same."""
    whole, quick = (list(hits(tables, SearchRequest(text, query or Query(), jobs, q), limit)) for q in (False, True))
    assert whole == quick
    return whole


def hits(tables: ArchiveDatabase, request: SearchRequest, limit: int) -> Iterator[tuple[str, MatchingLine]]:
    cursor = ""
    while True:
        candidates, cursor = TextSearch(tables, request).candidates(limit, cursor)
        assert len(candidates) <= limit
        for candidate in candidates:
            lines = (matching_line(request.text, log.excerpt, log.attempt) for log in candidate.logs)
            if line := next(filter(None, lines), None):
                yield candidate.entry.task_id, line
        if not cursor:
            return


def ids(found: Sequence[tuple[str, MatchingLine]]) -> list[str]:
    return [task_id for task_id, _ in found]


@pytest.fixture(autouse=True)
def short_windows(monkeypatch: pytest.MonkeyPatch) -> None:
    """So few tasks are enough to reach each step of a search. The index gets time on a busy machine."""
    monkeypatch.setattr(finding, "FIRST_WINDOW", 3)
    monkeypatch.setattr(finding, "FEW", 20)
    monkeypatch.setattr(TextSearch, "windows", (10,))
    monkeypatch.setattr("stage5_ops.history.archive.sql.text_search.INDEX_SECONDS", 8)


def store_examples(tables: ArchiveDatabase) -> None:
    tables.store([task(name, number, log) for number, (name, log) in enumerate(LOGS.items())])
    tables.store([task(f"later-{number}", 100 + number, b"all is well\n") for number in range(80)])


def test_a_text_is_plain_and_its_case_is_ignored(archive: Archive) -> None:
    store_examples(archive.tables)
    assert {text: ids(search(archive.tables, text)) for text in FOUND} == FOUND
    assert search(archive.tables, "connection refused")[0][1] == MatchingLine(1, "Connection REFUSED by db-1", 0, 18)


@pytest.mark.parametrize("text", ["connection refused", "连接", "败"])
def test_the_index_finds_an_old_task_in_one_step(archive: Archive, text: str) -> None:
    store_examples(archive.tables)
    candidates, cursor = TextSearch(archive.tables, SearchRequest(text, Query(), quick=True)).candidates(5, "")
    found = [one.entry.task_id for one in candidates if matching_line(text, one.logs[0].excerpt, 1)]
    assert (found, cursor) == (FOUND[text], "")


@pytest.mark.parametrize("every", [1, 3, 11])
def test_pages_have_each_match_once_in_the_order_of_the_list(archive: Archive, every: int) -> None:
    logs = [b"disk full" if number % every == 0 else b"full disk" if number % 2 else b"ok" for number in range(70)]
    # Several tasks have the same time.
    archive.tables.store([task(f"t{number:02}", number // 4, log) for number, log in enumerate(logs)])
    wanted = [f"t{number:02}" for number in range(0, 70, every)]
    assert ids(search(archive.tables, "disk full", limit=4)) == wanted[::-1]
    assert ids(search(archive.tables, "disk full", Query(oldest_first=True), limit=4)) == wanted


def test_other_filters_and_the_jobs_of_a_runner_narrow_a_search(archive: Archive) -> None:
    tables = archive.tables
    tables.store([task("a", 1, b"oops", job="report"), task("b", 2, b"oops", job="payroll", status="FAILED")])
    tables.store([task("c", 3, b"oops", tags='{"team":"x"}')])
    assert ids(search(tables, "oops", Query(statuses=(Status.FAILED,)))) == ["b"]
    assert ids(search(tables, "oops", Query(since=2, until=2))) == ["b"]
    assert ids(search(tables, "oops", Query(tags={"team": "x"}))) == ["c"]
    assert ids(search(tables, "oops", jobs=["rep*"])) == ["a"]
    assert ids(search(tables, "oops", Query(jobs=("payroll",)), jobs=["rep*"])) == []
    assert ids(search(tables, "oops", jobs=[])) == []


def test_the_index_follows_late_output_and_deletions(archive: Archive) -> None:
    tables = archive.tables

    def indexed(word: str) -> list[int] | None:
        with tables.reading() as connection:
            return text_index.few_tasks(connection, [word], 10, 8)

    tables.store([task("t", 1, b"first try", b"second try")])
    assert [search(tables, text)[0][1].attempt for text in ("first", "try")] == [1, 2]
    tables.store([task("t", 1, b"first try", b"late words", revision=2)])
    assert (indexed("second"), indexed("late"), indexed("first")) == ([], [1], [1])
    with tables.writing() as connection:
        connection.execute(sa.delete(schema.tasks))
    tables.store([task("new", 2, b"other")])
    assert (indexed("late"), indexed("other")) == ([], [1])


@pytest.mark.parametrize("archive_settings", ["postgres"], indirect=True)
def test_searches_work_if_the_user_may_not_create_the_extension(
    archive_settings: Mapping[str, str], caplog: pytest.LogCaptureFixture
) -> None:
    import psycopg

    url, user = archive_settings["DTS_ARCHIVE_URL"], f"user_{secrets.token_hex(8)}"
    limited = sa.make_url(url).set(username=user, password=user).render_as_string(hide_password=False)
    with psycopg.connect(url, autocommit=True) as admin, closing(ArchiveDatabase(limited)) as tables:
        admin.execute(f"CREATE USER {user} PASSWORD '{user}'; GRANT ALL ON SCHEMA public TO {user}")
        store_examples(tables)
        assert "searches in output will be slow" in caplog.text
        assert {text: ids(search(tables, text)) for text in FOUND} == FOUND
        # The statements of docs/tasks.md.
        admin.execute("CREATE EXTENSION pg_trgm")
        admin.execute("CREATE INDEX CONCURRENTLY output_texts_index ON output_texts USING gin (words gin_trgm_ops)")
        assert TextSearch(tables, SearchRequest("连接", Query(), quick=True)).candidates(5, "")[1] == ""


@pytest.mark.parametrize("encoding", ["", "gbk", "utf-16", "utf-16-be", "utf-32", "gb18030"])
@pytest.mark.parametrize("shift", [0, 1, 2])
def test_an_excerpt_has_both_ends_of_a_log_in_its_encoding(encoding: str, shift: int) -> None:
    text = "开始" + "中" * HEAD + "MIDDLE" + "文" * TAIL + "连接失败" + "!" * shift
    found = excerpt(text.encode(encoding or "utf-8"), encoding)
    assert found.startswith("开始中")
    assert found.endswith("文连接失败" + "!" * shift)
    assert set(found) <= set("开始中\n文连接失败!")


def test_a_long_line_is_shortened_around_its_match() -> None:
    found = matching_line("needle", "first\n" + "ß" * 500 + "NeedLe" + "x" * 500 + "\nlast", 1)
    assert found == MatchingLine(1, "…" + "ß" * 80 + "NeedLe" + "x" * 160 + "…", 81, 87)
