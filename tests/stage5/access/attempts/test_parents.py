"""A retried parent runs its cancelled children again. A parent that blocks its children gets an error."""

from collections.abc import Callable
from typing import Any
from uuid import uuid4

import pytest

from common.domain.result import Reason, failure
from stage5_ops.automation.jobs.flows.resolver import StepResolver
from stage5_ops.automation.jobs.flows.services import create_kinds
from tests.stage5.access.attempts.conftest import SUBMITS, attempt_of, running, started
from tests.stage5.access.trust.office import PLAIN, Office
from tests.stage5.projects import add_projects

Wait = Callable[..., list[str]]
LIMITED: dict[str, Any] = {"limits": {"db": 1}}


def fail(office: Office, *task_ids: str) -> None:
    for task_id in task_ids:
        office.backend.ends(attempt_of(office, task_id), failure(Reason.EXIT_CODE, "no", exit_code=1))


def states(office: Office, *task_ids: str) -> list[str]:
    return [office.backend.task(task_id).status for task_id in task_ids]


def settle(office: Office) -> None:
    for _ in range(4):
        office.backend.ready()
        StepResolver(office.store, "m1", create_kinds(office.store, "m1")).resolve_due()


def test_a_retried_parent_runs_its_cancelled_descendants_again(office: Office) -> None:
    parent, flow = running(office, "root"), str(uuid4())

    def submit() -> list[str]:
        steps = {"map": PLAIN | {"forEach": [1, 2]}, "sum": PLAIN | {"needs": ["map"]}}
        office.post(parent, "workflows", workflowId=flow, tasks=steps)
        settle(office)
        return [office.post(parent, "tasks", **SUBMITS, requestId=name) for name in "abcd"]

    waiting, done, failed, slow = children = submit()
    grandchild = office.post(started(office, done), "tasks", **PLAIN)
    office.backend.ends(attempt_of(office, done))
    fail(office, started(office, failed))
    started(office, slow)
    office.store.cancel([parent], "ann")
    fail(office, parent)
    settle(office)
    office.post("root", f"tasks/{parent}/retry")
    assert office.call(started(office, parent), "POST", "tasks", SUBMITS | {"requestId": "d"})[0] == 503
    fail(office, slow)

    assert submit() == children
    assert states(office, waiting, slow, grandchild, f"{flow}.map.1", f"{flow}.sum") == ["PENDING"] * 5
    assert states(office, done, failed) == ["SUCCESS", "FAILED"]
    assert office.trusted(waiting)


def test_an_automatic_retry_does_not_undo_the_cancel_of_a_child(office: Office) -> None:
    parent = running(office, retries=1, retryDelay=0)
    child = office.post(parent, "tasks", **PLAIN, requestId="a")
    office.store.cancel([child], "ann")
    fail(office, parent)
    assert states(office, office.post(started(office, parent), "tasks", **PLAIN, requestId="a")) == ["CANCELLED"]


def test_a_failed_child_gives_a_warning_and_only_one_message(office: Office, hook: Any) -> None:
    parent = running(office, notify=hook.url)
    office.given(office.post(parent, "tasks", **PLAIN), fails=True)
    office.backend.ends(attempt_of(office, parent))
    assert [warning["kind"] for warning in office.get(f"tasks/{parent}")["warnings"]] == ["subtask-failed"]
    assert [sent.split()[0] for sent in office.notifies()] == ["task.failed"]


@pytest.fixture
def wait(office: Office, monkeypatch: pytest.MonkeyPatch) -> Wait:
    """Lets pairs of a parent and a path wait for four checks. Returns the errors that they get."""
    monkeypatch.setattr("stage5_ops.system.problems.deadlocks.CHECK_EVERY", 0)
    monkeypatch.setattr("stage5_ops.automation.descendants.wait_store.LASTS", 60)
    office.store.redis.hset("agent:agent-1", "fields", "limits")
    office.api.app.context.stopping.set()  # Requests return at once.

    def ask(parent: str, path: str) -> Any:
        headers = {"Authorization": f"Bearer {office.secrets[parent]}", "Prefer": "wait=30"}
        return office.api.app.test_client().get(f"/api/v1/{path}", headers=headers)

    def errors(*pairs: tuple[str, str]) -> list[str]:
        *_, last = ([ask(*pair) for pair in pairs] for _ in range(4))
        return [answer.json["detail"] for answer in last if answer.status_code != 200]

    return errors


def with_child(office: Office, parent: str, **fields: Any) -> tuple[str, str]:
    return parent, "tasks/" + office.post(parent, "tasks", **PLAIN, **fields)


@pytest.mark.parametrize("cause", ["DTS_SLOTS", "maxRunning", "the limit db"])
def test_one_of_the_parents_that_block_their_children_gets_the_reason(office: Office, wait: Wait, cause: str) -> None:
    office.store.redis.hset("agent:agent-1", "slots", 2 if cause == "DTS_SLOTS" else 9)
    if cause == "maxRunning":
        add_projects(office.store, "default", maxRunning=2)
    limits = {"db": 2 if "limit" in cause else 9}
    first, second = (with_child(office, running(office, limits=limits), limits=limits) for _ in range(2))
    # The second one still works, and only looks at its child.
    office.do(second[0], "GET", second[1])
    assert wait(first) == []
    (error,) = wait(first, second)
    assert cause in error


def test_a_parent_can_block_the_map_of_its_child(office: Office, wait: Wait) -> None:
    parent = running(office, **LIMITED)
    child = started(office, office.post(parent, "tasks", **SUBMITS))
    steps = {"map": PLAIN | LIMITED | {"forEach": [1, 2]}, "sum": PLAIN | {"needs": ["map"]}}
    flow = office.post(child, "workflows", tasks=steps)
    settle(office)
    assert wait((parent, f"tasks/{child}/log")) == []
    (error,) = wait((parent, f"tasks/{child}/log"), (child, f"workflows/{flow}"))
    assert "the limit db" in error


def test_a_parent_may_wait_behind_another_whose_child_runs(office: Office, wait: Wait) -> None:
    holder = running(office, **LIMITED)
    child = started(office, office.post(holder, "tasks", **SUBMITS))
    office.store.redis.hset("agent:agent-1", "slots", 3)
    assert wait((holder, f"tasks/{child}"), with_child(office, running(office), **LIMITED)) == []


def test_the_slot_of_a_refused_parent_goes_to_the_children_before_further_parents(office: Office, wait: Wait) -> None:
    office.store.redis.hset("agent:agent-1", "slots", 2)
    first, second = running(office), running(office)
    queued = office.post("root", "tasks", **SUBMITS)
    flow = office.post(second, "workflows", tasks={"map": PLAIN | {"forEach": [1, 2]}})
    settle(office)
    assert len(wait(with_child(office, first), (second, f"workflows/{flow}"))) == 1
    assert [task.task_id for task in office.store.ready_tasks()][3:] == [queued]
