"""A search finds a text anywhere in a log, or says what it has left out."""

import random

import pytest
from click.testing import CliRunner, Result

from common.clock import SystemClock
from common.domain.errors import Unready
from common.domain.output import as_text
from common.domain.query import Query
from common.domain.status import Status
from dts_tools.cli.commands.tasks import list_tasks
from dts_tools.cli.connection import Connection
from stage5_ops.history.archive.sql.search import whole_logs
from stage5_ops.history.archive.sql.search.search_text import MatchingLine
from tests.stage5.console.conftest import MakeApi
from tests.stage5.history.log_search.conftest import ArchivedBackend
from tests.stage5.history.log_search.test_search import ask, found

pytestmark = pytest.mark.long

FILLER = "".join(f"{number}\n" for number in range(1000))
IN_A_ROW = f"{FILLER}ORA-01555\n{FILLER}the end\n"
IN_AN_OBJECT = random.Random(1).randbytes(40_000).hex() + IN_A_ROW


def dts_list(backend: ArchivedBackend, *words: str) -> Result:
    return CliRunner().invoke(list_tasks, words, obj=Connection(backend.service, SystemClock()))


@pytest.mark.parametrize("seconds", [0, 60])
def test_long_and_short_logs_are_found_in_order_however_often_the_time_ends(
    backend: ArchivedBackend, monkeypatch: pytest.MonkeyPatch, seconds: float
) -> None:
    for task_id, log in zip("abcde", (IN_A_ROW, "ORA-01555", FILLER, IN_AN_OBJECT, IN_A_ROW), strict=True):
        backend.ran(task_id, log)
    backend.mover.settle()
    for task_id in "fg":
        backend.ran(task_id, IN_A_ROW)
    for task_id in "hi":
        backend.prints(backend.run(backend.submit(task_id)), IN_A_ROW)
    monkeypatch.setattr("stage5_ops.history.log_search.search.SECONDS", seconds)
    monkeypatch.setattr("stage5_ops.history.log_search.live.MAX_BYTES_PER_READ", 100)
    assert found(backend, "ora-01555", limit=1) == list("ihgfedba")
    assert found(backend, "ora-01555", Query(oldest_first=True)) == list("abdefghi")
    shown = dts_list(backend, "--grep", "ora-01555")
    assert ([row[0] for row in shown.stdout.splitlines()], shown.stderr) == (list("ihgfedba"), "")


def test_filters_apply_to_a_task_that_is_not_archived_yet(backend: ArchivedBackend) -> None:
    backend.ran("t", IN_A_ROW, fails=True)
    assert found(backend, "ORA", Query(statuses=(Status.FAILED,), since=1)) == ["t"]
    for query in (Query(statuses=(Status.SUCCESS,)), Query(until=1), Query(name="other")):
        assert found(backend, "ORA", query) == []


def test_a_task_that_waits_for_its_retry_is_found(backend: ArchivedBackend) -> None:
    backend.ran("t", IN_A_ROW, fails=True, retries=1)
    assert found(backend, "ORA") == found(backend, "ORA", Query(statuses=(Status.PENDING,))) == ["t"]


def test_an_archived_log_is_read_in_its_encoding_also_after_a_retry(
    backend: ArchivedBackend, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = f"{FILLER}连接失败\n{FILLER}"
    backend.ends(backend.run(backend.submit("gbk", output_encoding="gbk")), text=as_text(log.encode("gbk")))
    backend.ran("retried", log, fails=True)
    backend.mover.settle()
    backend.service.retry(["retried"], "tester")
    monkeypatch.setattr(whole_logs, "PIECE", len(FILLER) + 1)
    assert found(backend, "连接失败") == ["gbk", "retried"]


@pytest.mark.parametrize(
    ("written", "read"), [("utf-8", ""), ("gbk", "gbk"), ("utf-16", "utf-16"), ("utf-16-le", "utf-16"), ("utf-8", "x")]
)
def test_a_piece_may_end_anywhere(monkeypatch: pytest.MonkeyPatch, written: str, read: str) -> None:
    log = "连接 refused 1\r\ndb: 连接 \x1b[31mREFUSED\x1b[0m again\r\nbye".encode(written)
    for size in range(4, len(log)):
        monkeypatch.setattr(whole_logs, "PIECE", size)
        line = whole_logs.search_log("连接 refused", len(log), lambda start, end: log[start:end], read, 1)
        assert line == MatchingLine(1, "db: 连接 REFUSED again", 4, 14)


def test_a_lost_log_is_reported_everywhere_and_the_others_are_searched(
    backend: ArchivedBackend, make_api: MakeApi
) -> None:
    backend.ran("kept", IN_A_ROW)
    backend.ran("lost", IN_AN_OBJECT)
    backend.mover.settle()
    backend.archive.objects.delete([info.name for info in backend.archive.objects.list("tasks/")])
    api = make_api()
    assert ask(api.browser(), grep="ORA")[1]["unreadable"] == ["lost"]
    assert 'damaged log: <a href="/tasks/lost">' in api.browser().get("/tasks?grep=ORA").text
    for words in ((), ("--json",)):
        shown = dts_list(backend, "--grep", "ORA", *words)
        assert (shown.exit_code, "kept" in shown.stdout, "damaged log: lost." in shown.stderr) == (6, True, True)
    with api.client() as dts:
        matches = dts.grep("ORA")
        assert next(matches).task.task_id == "kept"
        with pytest.raises(Unready, match="damaged log: lost"):
            next(matches)
        assert [match.task.task_id for match in dts.grep("the end")] == ["lost", "kept"]


def test_a_quick_search_says_that_it_leaves_out_the_middle(backend: ArchivedBackend, make_api: MakeApi) -> None:
    backend.ran("t", IN_A_ROW)
    backend.mover.settle()
    api, shown = make_api(), dts_list(backend, "--grep", "ORA", "--quick")
    assert (shown.stdout, "Matches may be missing" in shown.stderr) == ("", True)
    page = api.browser().get("/tasks?grep=ORA&quick=true").text
    assert ('<a href="/tasks?grep=ORA">Search the whole logs' in page, "<mark>" in page) == (True, False)
    with api.client() as dts:
        assert [len(list(dts.grep(text, quick=True))) for text in ("ORA", "the end")] == [0, 1]
    assert dts_list(backend, "--quick").exit_code == 2
