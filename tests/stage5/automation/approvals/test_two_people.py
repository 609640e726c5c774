"""Two people are enough for every retry, and one person never is. Ann starts the runs."""

from typing import Any

import pytest

from tests.stage5.automation.approvals import test_child_runs
from tests.stage5.automation.jobs.flows import nesting
from tests.stage5.automation.jobs.flows.nesting import RETURNS, TAG, Nesting
from tests.tools.doctor.history.test_team_features import in_store

office, correct_history = nesting.office, test_child_runs.correct_history
long = pytest.mark.long
ASKS: dict[str, Any] = {"approval": True}
VALUE: dict[str, Any] = {"params": {"tag": {"task": "build"}}}


def deciders(office: Nesting, run: str) -> list[str]:
    """Return which of the two may decide. The request, the list and the script must agree."""
    office.settle()
    found = []
    for who in ("ann", "bob"):
        request = office.do(who, "GET", f"tasks/{run}/approval")
        assert [listed["refusal"] for listed in office.do(who, "GET", "approvals")["approvals"]] == [request["refusal"]]
        if request["refusal"]:
            assert office.refused(who, "POST", f"tasks/{run}/approve") == f"403 {request['refusal']['detail']}"
        else:
            found.append(who)
    return found


def approves_and_it_fails(office: Nesting, who: str, run: str) -> str:
    assert deciders(office, run) == [who]
    office.post(who, f"tasks/{run}/approve")
    office.settle()
    task_id = office.backend.ready()[0]
    office.finish(task_id, ok=False)
    office.settle()
    return task_id


def failed_task(office: Nesting) -> str:
    office.put("root", "jobs/one", task={"content": "./one"}, **ASKS)
    return approves_and_it_fails(office, "bob", office.start("one"))


def test_the_starter_approves_the_retry_of_the_approver(office: Nesting) -> None:
    run = failed_task(office)
    office.post("bob", f"tasks/{run}/retry")
    assert office.get(f"tasks/{run}/approval")["approvedBefore"] == ["api-1/bob"]
    approves_and_it_fails(office, "ann", run)


@long
@pytest.mark.parametrize(
    ("step", "where"),
    [
        *(
            (step, where)
            for step in ({"shards": 3, "atOnce": 1, "stopAfter": 1}, {"forEach": ["x"]})
            for where in ("job", "step")
        ),
        *(({"job": "inner"}, where) for where in ("job", "step", "inner")),
    ],
)
def test_each_approves_the_retries_of_the_other(office: Nesting, step: dict[str, Any], where: str) -> None:
    rule = {place: ASKS if place == where else {} for place in ("job", "step", "inner")}
    office.flow("inner", {"a": {}, "b": {"needs": ["a"]}}, params=TAG, **rule["inner"])
    office.flow("outer", {"build": RETURNS, "go": step | VALUE | rule["step"]}, **rule["job"])
    run = office.start("outer")
    if where == "job":
        office.post("bob", f"tasks/{run}/approve")
    office.finish(f"{run}.build", "v1")
    office.settle()
    if where == "job":
        office.finish(office.backend.ready()[0], ok=False)
        office.settle()
    else:
        approves_and_it_fails(office, "bob", run)

    for retrier, approver in (("bob", "ann"), ("bob", "ann"), ("ann", "bob"), ("bob", "ann")):
        office.post(retrier, f"workflows/{run}/retry")
        approves_and_it_fails(office, approver, run)


@long
@pytest.mark.parametrize("step", [{"job": "inner"}, {"forEach": ["x", "y"]}])
def test_the_approval_of_a_step_counts_for_its_parts_until_one_is_rejected(office: Nesting, step: Any) -> None:
    office.flow("inner", {"a": {}, "b": {}})
    office.flow("outer", {"go": step | ASKS})
    run = office.start("outer")
    part = approves_and_it_fails(office, "bob", run)
    office.post("bob", f"tasks/{part}/retry")
    approves_and_it_fails(office, "ann", run)
    office.post("bob", f"tasks/{part}/retry")
    office.settle()
    office.post("boss", f"tasks/{run}/reject")
    office.finish(office.backend.ready()[0])
    office.settle()

    office.post("bob", f"workflows/{run}/retry")
    if "job" in step:
        office.settle()
        office.post("ann", f"tasks/{run}/approve")

    assert deciders(office, run) == []


@long
@pytest.mark.parametrize("change", ["rejected", "unknown retrier", "role"])
def test_an_earlier_approval_does_not_always_count(office: Nesting, change: str) -> None:
    run = failed_task(office)
    if change == "rejected":
        office.post("bob", f"tasks/{run}/retry")
        office.post("boss", f"tasks/{run}/reject")
    if change == "role":
        office.put("root", "jobs/one", task={"content": "./one"}, approval={"role": "admin"})
    office.backend.service.retry([run], "cli" if change == "unknown retrier" else "api-1/bob")

    assert office.backend.approve(run, "api-2/ann", admin=True) == "OWN_APPROVAL"


@long
@pytest.mark.parametrize(("value", "expected"), [("v1", ["ann"]), ("v2", []), ("artifact", [])])
def test_another_value_is_other_work(office: Nesting, value: str, expected: list[str]) -> None:
    office.flow("outer", {"a": {}, "build": RETURNS | {"needs": ["a"], "when": "always"}, "go": VALUE | ASKS})
    run = office.start("outer")
    office.finish(f"{run}.a", ok=False)
    office.finish(f"{run}.build", "v1")
    approves_and_it_fails(office, "bob", run)
    office.post("bob", f"workflows/{run}/retry")
    office.finish(f"{run}.a")
    office.finish(f"{run}.build", "v1" if value == "artifact" else value)
    if value == "artifact":
        office.store.redis.hset(office.store.keys.task(f"{run}.build"), "artifacts:2", '{"at":1}')

    assert deciders(office, run) == expected


@long
def test_a_changed_child_job_is_other_work_and_the_refusal_shows_a_way_on(office: Nesting) -> None:
    office.flow("inner", {"a": {}})
    office.flow("outer", {"first": {}, "go": {"job": "inner", "needs": ["first"]}}, **ASKS)
    run = office.start("outer")
    # A run of 0.15.0 has recorded no revisions.
    office.store.redis.hset(office.store.keys.task(f"{run}.go"), "step", '{"kind":"job","job":"inner"}')
    approves_and_it_fails(office, "bob", run)
    office.flow("inner", {"other": {}})
    office.post("bob", f"workflows/{run}/retry")
    assert deciders(office, run) == []
    assert "If api-1/ann cancels" in office.refused("bob", "POST", f"tasks/{run}/approve")

    office.do("ann", "DELETE", f"workflows/{run}")
    office.post("ann", f"workflows/{run}/retry")

    approves_and_it_fails(office, "bob", run)


@long
def test_after_a_retry_by_the_starter_an_earlier_retrier_approves_old_and_new_child_runs(office: Nesting) -> None:
    office.flow("inner", {"a": {}}, **ASKS)
    office.flow("outer", {"a": {}, "b": {"job": "inner", "needs": ["a"]}, "c": {"job": "inner", "needs": ["b"]}})
    run = office.failed("outer", "a")
    office.post("bob", f"workflows/{run}/retry")
    office.finish(f"{run}.a")
    assert deciders(office, run) == []
    office.do("ann", "DELETE", f"workflows/{run}")
    office.settle()

    office.post("ann", f"workflows/{run}/retry")

    for _ in "bc":
        assert deciders(office, run) == ["bob"]
        office.finish(office.post("bob", f"tasks/{run}/approve"))


@long
def test_a_starter_who_wrote_the_workflow_still_cannot_approve(office: Nesting) -> None:
    office.put("root", "jobs/one", task={"content": "./one"}, **ASKS)
    run = office.post("ann", "workflows", tasks={"go": {"job": "one"}})
    approves_and_it_fails(office, "bob", run)
    office.post("bob", f"workflows/{run}/retry")

    assert deciders(office, run) == []


@long
@pytest.mark.parametrize(
    ("verb", "old", "new"), [("approve", "one@1", "one@2"), ("retry", "bob", "ann"), ("retry", "/bob", "n")]
)
def test_the_checker_finds_a_starter_who_should_have_been_refused(
    office: Nesting, verb: str, old: str, new: str
) -> None:
    run = failed_task(office)
    office.post("bob", f"tasks/{run}/retry")
    office.post("ann", f"tasks/{run}/approve")
    redis, key, at = office.store.redis, office.store.keys.history(run), office.backend.verbs(run).split().index(verb)
    entry = str(redis.lindex(key, at))

    redis.lset(key, at, entry.replace(old, new))
    assert "approved by api-1/ann" in str(in_store(office.backend))
    redis.lset(key, at, entry)
