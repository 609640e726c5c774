"""A job without a schedule or a receiver is failing until one of its runs succeeds."""

import json

import pytest
from redis import Redis

from common.features.workflows.operations import StoreWorkflows
from stage5_ops.automation.notifications.failing.jobs import find_failing
from tests.stage5.automation.approvals.conftest import ANN, Store, steps

pytestmark = pytest.mark.long


@pytest.fixture
def store(redis: Redis) -> Store:
    return Store(redis)


def failing(store: Store) -> list[str]:
    return [job.run for job in find_failing(store.store, None)]


def test_a_rejected_retry_leaves_the_failure(store: Store) -> None:
    rollback = {"needs": ["check"], "when": "failure"}
    store.put("release", workflow=steps(deploy={"approval": True}, check={"needs": ["deploy"]}, rollback=rollback))
    run = store.start("release")
    store.ready()
    store.approve(f"{run}.deploy")
    store.finish(f"{run}.deploy", fails=True)
    store.finish(f"{run}.rollback")
    assert failing(store) == ["release#1"]

    StoreWorkflows.on(store.service).retry_workflow(run, ANN)
    store.ready()
    store.reject(f"{run}.deploy")
    while ready := store.ready():
        store.finish(ready[0])

    assert store.store.workflow_status(run) == "CANCELLED"
    assert failing(store) == ["release#1"]


def test_a_cancelled_retry_leaves_the_failure_until_a_success(store: Store) -> None:
    store.put("dump", task={"content": "./dump"})
    run = store.start("dump")
    store.finish(run, fails=True)

    store.service.retry(run, ANN)
    store.service.cancel(run, ANN)
    assert failing(store) == ["dump#1"]

    store.finish(store.start("dump"))
    assert failing(store) == []


def test_a_run_that_was_only_ever_cancelled_is_no_failure(store: Store) -> None:
    store.put("dump", task={"content": "./dump"})
    run = store.start("dump")

    store.service.cancel(run, ANN)
    store.service.retry(run, ANN)
    store.service.cancel(run, ANN)

    assert failing(store) == []


def test_a_run_that_lacks_a_machine_is_a_failure(store: Store) -> None:
    assert store.leases.take("web2", "boot-web2", 600, {"labels": json.dumps({})})
    store.leases.release("web2", "boot-web2")
    run = store.start(store.put("release", workflow=steps(deploy={"onEach": True})))

    while ready := store.ready():
        store.finish(ready[0])

    assert store.store.workflow_status(run) == "FAILED"
    assert failing(store) == ["release#1"]
