"""The headline of a mistake names a misspelt field."""

from pathlib import Path

import pytest

from common.domain.attempt import Attempt
from common.domain.messages import StartedAttempt, StatusUpdate
from dts_tools.course.bus import ReceivedMessage
from dts_tools.course.check_run import CheckRun
from dts_tools.course.servers import Servers
from dts_tools.course.stage3.formats import REPORT
from dts_tools.course.student_programs import CheckFailed

BEGAN = StatusUpdate("agent-1", "9d3e", 1, [StartedAttempt(Attempt("pay", 1, "agent-1", "9d3e"), 0)]).encode()


@pytest.mark.parametrize(("wanted", "found"), [("task_id", "taskId"), ("updates", "update"), ("began", "begun")])
def test_a_misspelt_field_of_a_message_is_named(wanted: str, found: str) -> None:
    cause = REPORT.mistake_in([ReceivedMessage(0, BEGAN.replace(wanted.encode(), found.encode()))])
    assert cause
    assert cause.values == {"where": "task-status-update-topic", "found": found, "wanted": wanted}


@pytest.mark.parametrize("body", [b"{'schema': 1}", b"\xff", b"[]", b'{"schema": 1}'])
def test_another_unreadable_message_is_called_invalid(body: bytes) -> None:
    cause = REPORT.mistake_in([ReceivedMessage(0, BEGAN), ReceivedMessage(0, body)])
    assert cause
    assert cause.claim == "invalid"


@pytest.mark.parametrize(("field", "claim"), [("exit_code", "misspelt"), ("exitCode", "done"), ("reason", "done")])
def test_only_a_similar_field_of_a_hash_is_called_misspelt(
    redis_only: Servers, tmp_path: Path, field: str, claim: str
) -> None:
    redis_only.empty()
    trial = CheckRun(redis_only, {}, tmp_path)
    task = trial.task("pay", "true")
    trial.redis.hset(task.key, field, "0")
    with pytest.raises(CheckFailed) as failed:
        trial.expect("done", trial.fields(task, exitCode="0", result="paid"), within=0)
    assert failed.value.claim == claim
