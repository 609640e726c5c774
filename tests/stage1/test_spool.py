"""Results survive their agent: the next boot reports what it could not."""

from collections.abc import Sequence
from pathlib import Path

import pytest

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import Unavailable
from common.domain.result import Reason, failure, success
from common.domain.status import Status
from dts_tools.lab.until import until
from stage1_mvp.agent.safety.spool import Spool
from tests.conftest import OwnRedis
from tests.stage1.conftest import StartAgent
from tests.support.journal import Journal
from tests.support.queue_client import QueueClient
from tests.support.servers import RedisProcess


class RecordingReport:
    """A Report that records its calls, or is unavailable."""

    def __init__(self, *, away: bool = False) -> None:
        self.away = away
        self.ends: list[FinishedAttempt] = []

    def logs(self, chunks: object) -> None:
        raise AssertionError("no log comes alone")

    def started(self, attempts: object) -> None: ...

    def returned(self, attempts: object) -> None: ...

    def finished(self, ends: Sequence[FinishedAttempt]) -> None:
        if self.away:
            raise Unavailable("away")
        self.ends += ends


def end(number: int) -> FinishedAttempt:
    task = Attempt(f"task-{number}", number, "agent-1", "boot-1")
    result = success("out\n\0\x1b[1m", 9) if number % 2 else failure(Reason.EXIT_CODE, "exit code 3 – ö", exit_code=3)
    return FinishedAttempt(task, result, LogChunk(task, number, "rest of the log\n"))


ENDS = [end(1), end(2), end(3)]


def replayed(directory: Path, boot: str = "boot-2") -> list[FinishedAttempt]:
    heard = RecordingReport()
    Spool(directory, boot).replay(heard)
    return heard.ends


def test_unreported_results_are_reported_unchanged_by_the_next_boot(tmp_path: Path) -> None:
    spool = Spool(tmp_path / "spool", "boot-1")
    spool.append(ENDS[:2])
    spool.append(ENDS[2:])
    spool.close()
    assert replayed(tmp_path / "spool") == ENDS
    assert replayed(tmp_path / "spool") == []
    assert list((tmp_path / "spool").iterdir()) == []


def test_reported_results_are_not_repeated(tmp_path: Path) -> None:
    spool = Spool(tmp_path, "boot-1")
    spool.append(ENDS[:2])
    spool.mark_all_stored()
    spool.append(ENDS[2:])
    spool.close()
    assert replayed(tmp_path) == ENDS[2:]


def test_a_boot_without_unreported_results_leaves_no_file(tmp_path: Path) -> None:
    spool = Spool(tmp_path, "boot-1")
    spool.append(ENDS)
    spool.mark_all_stored()
    spool.close()
    assert list(tmp_path.iterdir()) == []


def test_an_incomplete_line_hides_no_others(tmp_path: Path, caplog: pytest.LogCaptureFixture) -> None:
    spool = Spool(tmp_path, "boot-1")
    spool.append(ENDS)
    spool.close()
    file = tmp_path / "boot-1"
    first, second, third = file.read_bytes().splitlines(keepends=True)
    file.write_bytes(first + b"\xff{}\n" + second + third[: len(third) // 2])
    assert replayed(tmp_path) == ENDS[:2]
    assert caplog.text.count("can't be read") == 2


def test_the_file_stays_while_the_store_is_unavailable(tmp_path: Path) -> None:
    spool = Spool(tmp_path, "boot-1")
    spool.append(ENDS)
    spool.close()
    with pytest.raises(Unavailable):
        Spool(tmp_path, "boot-2").replay(RecordingReport(away=True))
    assert replayed(tmp_path, "boot-3") == ENDS


def test_the_file_of_a_live_boot_is_not_touched(tmp_path: Path) -> None:
    spool = Spool(tmp_path, "boot-1")
    spool.append(ENDS)
    assert replayed(tmp_path) == []
    spool.close()
    assert replayed(tmp_path) == ENDS


def test_if_the_file_can_not_be_written_that_is_logged_once_and_work_continues(
    tmp_path: Path, caplog: pytest.LogCaptureFixture
) -> None:
    (tmp_path / "spool").write_text("in the way")
    spool = Spool(tmp_path / "spool", "boot-1")
    spool.append(ENDS[:1])
    spool.append(ENDS[1:])
    spool.mark_all_stored()
    spool.close()
    assert caplog.text.count("results can't be written to disk") == 1


@pytest.mark.timed
@pytest.mark.long
def test_tasks_that_ended_while_redis_did_not_answer_do_not_run_again_after_a_kill(
    own_redis: OwnRedis, agents: StartAgent, tmp_path: Path
) -> None:
    server, journal = own_redis(), Journal(tmp_path)
    real_client = QueueClient(server.client())
    agent = agents(server.url).ready()
    ids = [
        real_client.push(f"echo begun; {journal.task(took, journal.gate)}; echo this is the end") for took in (0, 0.5)
    ]
    for task_id in ids:
        real_client.printed(task_id, "begun\n")
    server.freeze()
    journal.open_gate()
    until(lambda: [line.what for line in journal.lines()].count("end") == 2)
    # The agent waits for an answer to the first result. That must not delay the second.
    until(lambda: sum(file.read_bytes().count(b"\n") for file in tmp_path.glob("spool/agent-1/*")) == 2, within=2)
    agent.kill()
    server.thaw()
    real_client.expire_lease()
    agents(server.url).ready()
    assert [task.attempt for task in real_client.succeeded(*ids)] == [1, 1]
    assert [real_client.log(task_id) for task_id in ids] == ["begun\nthis is the end\n"] * 2
    assert sorted(journal.starts()) == sorted(ids)
    real_client.settled()


def test_a_full_disk_does_not_stop_the_agent(
    server: RedisProcess, real_client: QueueClient, agents: StartAgent, tmp_path: Path
) -> None:
    (tmp_path / "spool").write_text("in the way")
    agent = agents(server.url).ready()
    assert real_client.ran(content="exit 3").status is Status.FAILED
    real_client.works()
    assert agent.log.count("results can't be written to disk") == 1
