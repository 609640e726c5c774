"""Progress is fenced like output, and lasts until a manual retry."""

import json
from dataclasses import replace

import pytest
from redis import Redis

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk, decode_finished, encode_finished
from common.domain.messages import LogUpdate
from common.domain.progress import ProgressUpdate
from common.domain.result import exit_result
from common.domain.task import Task
from common.features.stage5.trust import kinds_refused
from common.features.upgrades.versions import FIELDS
from dts_tools.doctor.history.checkpoints import check_checkpoints
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.history.records import JournalLine
from tests.support.task_driver import AGENT, BOOT, TaskDriver

FIRST = Attempt("t", 1, AGENT, BOOT)


def send(driver: TaskDriver, attempt: Attempt, update: ProgressUpdate) -> str:
    """Store an update that has passed the bus. Returns the task's value afterwards."""
    (piece,) = LogChunk(attempt, 0, "", progress=update).pieces(10)
    driver.store.log([LogUpdate.decode(LogUpdate(piece).encode()).chunk], AGENT)
    return str(driver.task("t").progress)


def fail(driver: TaskDriver, attempt: Task | Attempt, update: ProgressUpdate | None = None) -> None:
    """Store a result that has passed the spool."""
    end = FinishedAttempt(attempt, exit_result(1), LogChunk(attempt, 0, ""), progress=update)
    driver.store.report([decode_finished(json.loads(json.dumps(encode_finished(end))))], AGENT)


def violations(driver: TaskDriver, *lines: JournalLine) -> list[str]:
    (life,) = TaskRecordsReader(driver.store.redis, driver.store.keys).of(["t"])
    return [violation.seen for violation in check_checkpoints(replace(life, lines=lines), 0)]


def test_only_a_newer_value_of_the_running_attempt_is_stored(driver: TaskDriver) -> None:
    driver.running(task_id="t", retries=1, retry_delay=0)
    history = driver.store.history("t")
    assert send(driver, FIRST, ProgressUpdate(2, '2/9 "订单"')) == '2/9 "订单"'
    assert send(driver, FIRST, ProgressUpdate(4, "kept")) == "kept"
    assert send(driver, FIRST, ProgressUpdate(3, "overtaken")) == "kept"
    assert send(driver, FIRST._replace(boot="other"), ProgressUpdate(5, "foreign")) == "kept"
    assert driver.store.history("t") == history
    fail(driver, FIRST)
    assert send(driver, FIRST, ProgressUpdate(6, "after its end")) == "kept"
    second = Attempt.of(driver.claim("t"))
    fail(driver, FIRST, ProgressUpdate(7, "in a late result"))
    assert send(driver, FIRST, ProgressUpdate(8, "beside the next attempt")) == "kept"
    assert send(driver, second, ProgressUpdate(1, "new")) == "new"


def test_later_attempts_get_the_value_without_its_estimate_until_a_manual_retry(driver: TaskDriver) -> None:
    driver.running(task_id="t", retries=2, retry_delay=0)
    fail(driver, FIRST, ProgressUpdate(1, "3/9", 60))
    for _ in range(2):
        task = driver.claim("t")
        assert task.progress
        assert (task.progress.text, task.progress.attempt, task.progress.seconds_left) == ("3/9", 1, None)
        fail(driver, task)
    driver.store.retry(["t"], "ann")
    assert '"progress": "3/9"' in json.dumps(driver.store.history("t")[-1])
    assert driver.claim("t").progress is None
    assert violations(driver) == []


def test_a_dropped_value_gives_one_warning_at_once(driver: TaskDriver) -> None:
    driver.running(task_id="t")
    send(driver, FIRST, ProgressUpdate(1, "kept"))
    assert [send(driver, FIRST, ProgressUpdate(number, flaw="secret")) for number in (2, 3)] == ["kept"] * 2
    assert [warning.kind for warning in driver.task("t").warnings] == ["progress-dropped"]


@pytest.mark.parametrize(
    ("content", "needs_new"), [('echo 1 >"$TASK_PROGRESS"', True), ('echo 1 >"${TASK_PROGRESS:-/dev/null}"', False)]
)
def test_an_older_agent_gets_no_task_that_relies_on_progress(driver: TaskDriver, content: str, needs_new: bool) -> None:
    older = kinds_refused({"joined": "1", "fields": "returns"})
    driver.running(task_id="t", content=content)
    assert bool(driver.task("t").trust.kinds & older) is needs_new
    send(driver, FIRST, ProgressUpdate(1, "1"))
    assert driver.task("t").trust.kinds & older
    assert not kinds_refused({"fields": ",".join(FIELDS)})


def test_the_checker_finds_progress_that_is_lost_late_or_kept_too_long(driver: TaskDriver, redis: Redis) -> None:
    driver.running(task_id="t", retries=1, retry_delay=0)
    fail(driver, FIRST, ProgressUpdate(1, "3/9"))
    fail(driver, driver.claim("t"))
    driver.store.retry(["t"], "ann")
    driver.claim("t")
    journal = [JournalLine("checkpoint", "t", 1), *(JournalLine("afresh", "t", attempt) for attempt in (1, 2, 3))]
    redis.hset("task:t", "progressInfo", '{"attempt":1,"number":2,"at":"2100-01-01T00:00:00.000Z"}')
    assert violations(driver, *journal) == [
        "progress of attempt 1 was stored after that attempt had ended",
        "it kept the progress of attempt 1 through a manual retry",
        "attempt 2 did not get the progress of attempt 1",
    ]
