"""The methods of a stage that take a task: `wait`, `task`, `history`, `cancel` and `retry`."""

import re

import pytest

from dts_tools.lab.errors import WrongState
from dts_tools.testing.stage import StageFactory
from tests.tools.demo.engine.conftest import LONG_LEASES

pytestmark = pytest.mark.long


def test_all_of_them_take_the_object_that_the_client_returns(dts_stage: StageFactory) -> None:
    stage = dts_stage(4, settings=LONG_LEASES)
    task = stage.client().submit("true", delay=3600)

    stage.cancel(task)
    assert stage.task(task)["status"] == "CANCELLED"
    stage.retry(task)

    assert [change["verb"] for change in stage.history(task)][:3] == ["submit", "cancel", "retry"]


def test_an_unknown_id_has_no_history_and_an_id_may_be_a_number(dts_stage: StageFactory) -> None:
    stage = dts_stage(1, settings=LONG_LEASES)
    assert stage.history("never-stored") == []
    assert stage.history(7) == []

    stage.submit("true", taskId="7")

    assert stage.wait(7, within=60)["taskId"] == "7"
    assert stage.task(7)["status"] == "SUCCESS"
    assert stage.history(7)[-1]["to"] == "SUCCESS"


def test_other_arguments_and_unknown_ids_are_errors(dts_stage: StageFactory) -> None:
    stage = dts_stage(1, settings=LONG_LEASES)
    fields = stage.wait(stage.submit("true"), within=60)

    for method in (stage.wait, stage.task, stage.history, stage.cancel, stage.retry):
        for wrong in (fields, None, True, [fields["taskId"]]):
            with pytest.raises(TypeError, match=f"expected a task or its id, not {type(wrong).__name__}"):
                method(wrong)  # type: ignore[arg-type]
    for method in (stage.cancel, stage.retry):
        with pytest.raises(LookupError, match="this stage has no task 'nobody'"):
            method("nobody")
    with pytest.raises(WrongState, match="can't be cancelled: status='SUCCESS'"):
        stage.cancel(fields["taskId"])
    with pytest.raises(WrongState, match="can't be retried: status='SUCCESS'"):
        stage.retry(fields["taskId"])


@pytest.mark.parametrize("number", [1, 2, 3, 4, 5])
def test_a_running_task_is_cancelled_and_succeeds_when_it_is_retried(dts_stage: StageFactory, number: int) -> None:
    stage = dts_stage(number, settings=LONG_LEASES)
    task = stage.submit("test $TASK_ATTEMPT = 2 || sleep 600")
    stage.wait(task, "RUNNING", within=60)
    with pytest.raises(WrongState, match="Only a FAILED or CANCELLED task"):
        stage.retry(task)

    stage.cancel(task)
    stage.wait(task, "CANCELLED", within=60)
    stage.retry(task)

    assert stage.wait(task, within=60)["attempt"] == "2"


@pytest.mark.parametrize("fields", [{"delay": 3600}, {"retries": 1, "retryDelay": 3600, "backoff": "fixed"}])
def test_a_wait_that_times_out_names_the_advance_that_helps(dts_stage: StageFactory, fields: dict[str, object]) -> None:
    stage = dts_stage(1, settings=LONG_LEASES)
    task = stage.submit(f"test $TASK_ATTEMPT = {2 if 'retries' in fields else 1}", **fields)
    stage.advance(10)

    with pytest.raises(AssertionError, match=r"is due at [-\d]+ [:\d]+ UTC, in 35\d\d s") as timeout:
        stage.wait(task, within=0)

    (seconds,) = re.findall(r"stage\.advance\((\d+)\)", str(timeout.value))
    stage.advance(int(seconds))
    assert stage.wait(task, within=20)["status"] == "SUCCESS"
