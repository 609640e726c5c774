"""A rollout that needs an approval."""

from tests.stage5.automation.approvals.conftest import Store, steps

STEP = {"shards": 3, "atOnce": 2, "stopAfter": 1, "approval": {"within": "4h"}}


def test_one_approval_is_for_all_tasks_and_they_still_take_turns(store: Store) -> None:
    run = store.start(store.put("release", workflow=steps(s=STEP)))
    assert store.ready() == []
    assert store.approve(f"{run}.s.0") == "OK"
    assert store.ready() == [f"{run}.s.0", f"{run}.s.1"]
    store.finish(f"{run}.s.0")
    assert store.ready() == [f"{run}.s.1", f"{run}.s.2"]


def test_an_expired_request_stops_it_and_a_retry_asks_again(store: Store) -> None:
    run = store.start(store.put("release", workflow=steps(s=STEP)))
    store.ready()
    store.let_expire()
    assert store.ready() == []
    assert [store.task(f"{run}.s.{number}").status for number in range(3)] == ["FAILED", "CANCELLED", "CANCELLED"]
    store.service.retry_workflow(run, "api-1/ann")
    assert store.ready() == []
    assert store.reject(f"{run}.s.0") == "OK"
    assert (store.ready(), store.store.workflow_status(run)) == ([], "CANCELLED")
