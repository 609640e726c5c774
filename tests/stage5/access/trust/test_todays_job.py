"""The present revision of a job decides on the approval and the secrets of its earlier runs."""

import pytest

from dts_tools.lab.until import until
from tests.stage5.access.trust.office import KEY, MENDED, PLAIN, SHIP, Office
from tests.stage5.automation.approvals.conftest import steps

BUILD_AND_SHIP = steps(build={}, ship={"job": "ship", "needs": ["build"]})


def test_a_retry_and_a_step_that_has_not_started_get_the_new_approval(office: Office) -> None:
    failed, flow = office.failed("ship"), office.post("ann", "workflows", **BUILD_AND_SHIP)
    office.put("root", "jobs/ship", task=SHIP, approval={})

    office.post("root", f"tasks/{failed}/retry")
    office.given(f"{flow}.build")

    assert office.asks(failed)
    assert office.asks(f"{flow}.ship")


def test_an_approval_by_an_operator_is_void_when_the_job_requires_an_admin(office: Office) -> None:
    run = office.start("deploy")
    office.post("bob", f"tasks/{run}/approve")
    office.put("root", "jobs/deploy", task=PLAIN, approval={"role": "admin"})

    assert office.asks(run)
    assert "only an admin" in office.refused("bob", "POST", f"tasks/{run}/approve")
    office.post("root", f"tasks/{run}/approve")
    assert office.runs(run)


def test_an_automatic_retry_keeps_its_secret_and_needs_no_new_approval(office: Office) -> None:
    office.put("root", "jobs/ship", task=SHIP | {"retries": 1, "retryDelay": 0})
    run = office.failed("ship")
    office.put("root", "jobs/ship", task=MENDED, approval={})

    assert office.given(run).secrets == KEY


def test_an_operator_retries_the_present_revision_or_one_whose_secret_is_for_any_task(office: Office) -> None:
    run = office.failed("ship")
    office.post("ann", f"tasks/{run}/retry")
    assert office.given(run, fails=True).secrets == KEY

    office.put("root", "jobs/ship", task=MENDED)
    office.put("root", "secrets/key", anyTask=True)
    office.post("ann", f"tasks/{run}/retry")
    assert office.given(run).secrets == KEY


@pytest.mark.parametrize("who", ["ann", "root"])
def test_a_retry_of_many_names_no_run(office: Office, who: str) -> None:
    runs = [office.failed("ship"), office.failed("ship")]
    office.put("root", "jobs/ship", task=MENDED)

    office.do(who, "POST", "tasks:retry", taskIds=runs)

    assert not any(map(office.runs, runs))
    assert f"dts retry {runs[0]}" in office.error(runs[0])


def test_a_step_of_an_older_revision_gets_no_secret_after_waiting_in_an_operators_workflow(office: Office) -> None:
    hers, his = (office.post(who, "workflows", **BUILD_AND_SHIP) for who in ("ann", "root"))
    office.put("root", "jobs/ship", task=MENDED)
    office.given(f"{hers}.build")
    office.given(f"{his}.build")

    assert office.given(f"{his}.ship").secrets == KEY
    assert not office.runs(f"{hers}.ship")
    assert "job ship" in office.refused("ann", "POST", f"workflows/{hers}/retry")
    office.post("root", f"workflows/{hers}/retry")
    assert office.given(f"{hers}.ship").secrets == KEY


def test_an_admin_who_retries_an_operators_step_has_not_named_the_run_that_follows_it(office: Office) -> None:
    flow = office.post("ann", "workflows", **BUILD_AND_SHIP)
    office.given(f"{flow}.build", fails=True)
    office.put("root", "jobs/ship", task=MENDED)

    office.post("root", f"tasks/{flow}.build/retry")
    office.given(f"{flow}.build")

    assert not office.runs(f"{flow}.ship")
    office.post("root", f"tasks/{flow}.ship/retry")
    assert office.given(f"{flow}.ship").secrets == KEY


def test_an_admin_who_retries_a_step_of_a_jobs_run_has_named_that_run(office: Office) -> None:
    office.put("root", "jobs/release", workflow=steps(build={}, ship=SHIP | {"needs": ["build"]}))
    run = office.failed("release", "build")
    office.put("root", "jobs/release", task=MENDED)

    office.post("root", f"tasks/{run}.build/retry")
    office.given(f"{run}.build")

    assert office.given(f"{run}.ship").secrets == KEY


def test_an_admins_retry_does_not_cover_a_later_change_of_the_job(office: Office) -> None:
    flow = office.post("ann", "workflows", **BUILD_AND_SHIP)
    office.given(f"{flow}.build", fails=True)
    office.post("root", f"workflows/{flow}/retry")

    office.put("root", "jobs/ship", task=MENDED)
    office.given(f"{flow}.build")

    assert not office.runs(f"{flow}.ship")


@pytest.mark.parametrize("made_again", [False, True])
def test_removing_a_job_does_not_free_its_earlier_runs_from_its_approval(office: Office, made_again: bool) -> None:
    office.put("root", "jobs/wipe", task=PLAIN)
    failed, waiting = office.failed("wipe"), office.start("wipe")
    office.put("root", "jobs/wipe", task=PLAIN, approval={})
    office.do("root", "DELETE", "jobs/wipe")
    if made_again:
        office.put("ann", "jobs/wipe", task=PLAIN)
        own = office.failed("wipe")
        office.do("ann", "DELETE", "jobs/wipe")
        office.put("ann", "jobs/wipe", task=PLAIN)
        office.post("ann", f"tasks/{own}/retry")
        assert office.runs(own)
    assert office.get(f"tasks/{waiting}")["status"] == "CANCELLED"

    office.post("ann", f"tasks/{failed}/retry")
    office.post("ann", f"tasks/{waiting}/retry")

    assert office.asks(failed)
    assert office.asks(waiting)


def test_the_run_of_a_removed_job_with_an_approval_or_a_secret_cannot_be_copied(office: Office) -> None:
    office.put("root", "jobs/wipe", workflow=steps(go={}))
    office.put("root", "jobs/release", workflow=steps(go=SHIP))
    early, secret = office.failed("wipe", "go"), office.failed("release", "go")
    office.put("root", "jobs/wipe", workflow=steps(go={}), approval={})
    late = office.start("wipe")
    office.do("root", "DELETE", "jobs/wipe")
    office.do("root", "DELETE", "jobs/release")

    assert "the secret key" in office.refused("ann", "POST", f"workflows/{secret}/retry", all=True)
    for run in (late, early):
        assert "'wipe' was removed" in office.refused("ann", "POST", f"workflows/{run}/retry", all=True)


def test_a_copy_brings_nothing_of_an_operators_revision_into_the_admins(office: Office) -> None:
    mine = steps(go={"env": {"TASK_SCHEDULED_AT": "chosen by ann"}}) | {"notify": "mailto:ann@example.com"}
    office.put("ann", "jobs/release", workflow=mine)
    run = office.failed("release", "go")
    office.put("root", "jobs/release", workflow=steps(go=SHIP))

    copy = office.post("ann", f"workflows/{run}/retry", all=True)

    assert office.get(f"tasks/{copy}.go")["env"] == {}
    (stored,) = office.store.workflows([copy])
    assert stored
    assert stored.workflow.notify is None


@pytest.mark.parametrize("description", ["", "Reworded"])
def test_a_revision_whose_number_was_used_again_after_a_restore_is_an_older_one(
    office: Office, description: str
) -> None:
    """The archive can be newer than the backup. Then it has runs of revisions that the store has forgotten."""
    redis = office.store.redis
    backup = redis.hgetall("job:ship")
    office.put("root", "jobs/ship", task=SHIP | {"content": "./leaks"})
    run = office.failed("ship")
    redis.hset("job:ship", mapping=backup)
    restored = office.store.now()
    until(lambda: office.store.now() > restored + 0.002, within=60)
    assert office.put("root", "jobs/ship", task=MENDED, approval={})["revision"] == 2
    office.put("root", "jobs/ship", task=MENDED, approval={}, description=description)

    office.post("ann", f"tasks/{run}/retry")

    assert office.asks(run)
    office.post("bob", f"tasks/{run}/approve")
    assert not office.runs(run)
    assert f"dts retry {run}" in office.error(run)


def test_an_admin_who_stores_a_removed_job_again_decides_on_its_approval(office: Office) -> None:
    office.put("root", "jobs/wipe", task=PLAIN)
    run = office.failed("wipe")
    office.put("root", "jobs/wipe", task=PLAIN, approval={})
    office.do("root", "DELETE", "jobs/wipe")

    office.put("root", "jobs/wipe", task=PLAIN)
    office.post("ann", f"tasks/{run}/retry")

    assert office.runs(run)


def test_new_titles_and_descriptions_leave_a_retry_its_secret(office: Office) -> None:
    day = {"optional": True}
    office.put("root", "jobs/ship", task=SHIP, params={"day": day})
    run = office.failed("ship")
    office.put("root", "jobs/ship", task=SHIP, params={"day": day | {"description": "When"}}, title="Ship")

    office.post("ann", f"tasks/{run}/retry")

    assert office.given(run).secrets == KEY


@pytest.mark.parametrize(
    "change", [{"task": MENDED}, {"task": SHIP | {"env": {"title": "x"}}}, {"params": {"description": {}}}]
)
def test_a_new_description_hides_no_other_change(office: Office, change: dict[str, object]) -> None:
    run = office.failed("ship")
    for description in ("First", "Second"):
        office.put("root", "jobs/ship", **{"task": SHIP, **change}, description=description)
        assert "job ship" in office.refused("ann", "POST", f"tasks/{run}/retry")
