"""Who may approve, and what each role can do."""

import pytest

from tests.stage5.access.trust.office import HOURLY, KEY, PLAIN, SHIP, Office
from tests.stage5.automation.approvals.conftest import steps
from tests.support.mistakes import by_older_release


def test_the_author_of_any_job_of_a_run_cannot_approve_it_unless_an_admin(office: Office) -> None:
    office.put("ann", "jobs/build", task=PLAIN)
    run = office.post("boss", "workflows", **steps(build={"job": "build"}, go={"job": "deploy"}))
    office.put("bob", "jobs/build", task={"content": "./later"})

    assert office.get(f"tasks/{run}.go/approval")["writtenBy"] == ["api-1/ann", "api-1/root", "api-1/boss"]
    assert "you have written" in office.refused("ann", "POST", f"tasks/{run}/approve")
    assert "you have started" in office.refused("boss", "POST", f"tasks/{run}/approve")
    office.post("root", f"tasks/{run}/approve")


def test_the_author_of_a_workflow_cannot_approve_the_copies_that_others_make(office: Office) -> None:
    run = office.post("ann", "workflows", **steps(go={"job": "deploy", "params": {"version": "mine"}}))

    for _ in range(2):
        run = office.post("bob", f"workflows/{run}/retry", all=True)
        assert "you have written" in office.refused("ann", "POST", f"tasks/{run}/approve")


@pytest.mark.usefixtures("midday")
def test_a_pause_by_somebody_else_does_not_hide_the_author_of_a_schedule(office: Office) -> None:
    office.put("ann", "schedules/night", job="deploy", params={"version": "mine"}, **HOURLY)
    office.do("bob", "POST", "schedules/night/pause")
    office.do("bob", "POST", "schedules/night/resume")
    run = office.fires("night")
    office.do("ann", "DELETE", "schedules/night")

    assert "another person" in office.refused("ann", "POST", f"tasks/{run}/approve")
    office.post("bob", f"tasks/{run}/approve")


@pytest.mark.parametrize("author", ["ann", "root"])
@pytest.mark.usefixtures("midday")
def test_who_scheduled_a_run_cannot_give_it_the_approval_that_its_job_got_later(office: Office, author: str) -> None:
    office.put(author, "schedules/night", job="ship", **HOURLY)
    run = office.fires("night") if author == "ann" else office.post("ann", "schedules/night/run")
    office.put("bob", "schedules/night", task=PLAIN, **HOURLY)
    office.put("root", "jobs/ship", task=SHIP, approval={})

    assert office.asks(run)
    assert "another person" in office.refused("ann", "POST", f"tasks/{run}/approve")
    office.post("bob", f"tasks/{run}/approve")


def test_a_request_names_all_machines_of_a_step(office: Office) -> None:
    office.backend.agent("agent-2")
    office.put("root", "jobs/release", workflow=steps(go={"onEach": True}), approval={})

    (step,) = office.get(f"tasks/{office.start('release')}/approval")["tasks"]

    assert step["agents"] == ["agent-1", "agent-2"]


def test_cancelling_a_run_that_waits_for_its_first_approval_ends_it(office: Office) -> None:
    workflow = steps(go={}, clean={"needs": ["go"], "when": "always"}, sweep={"when": "always"})
    with by_older_release():
        office.put("root", "jobs/release", workflow=workflow, approval={})
    run = office.start("release")

    office.do("ann", "DELETE", f"workflows/{run}")

    assert office.backend.ready() == office.backend.waiting() == []
    assert office.get(f"workflows/{run}")["status"] == "CANCELLED"


def test_a_runner_runs_and_a_viewer_reads_but_neither_approves_or_sees_a_secret(office: Office) -> None:
    """tests/stage5/system/runners tries every route with every role."""
    run, other = office.start("deploy", "rita"), office.post("ann", "tasks", **PLAIN)

    for who in ("rita", "vera"):
        assert office.do(who, "GET", f"tasks/{run}")["status"] == "PENDING"
        assert office.refused(who, "POST", "tasks", **PLAIN).startswith("403")
        assert office.refused(who, "POST", f"tasks/{run}/approve").startswith("403")
        office.refused(who, "DELETE", f"tasks/{other}")
        assert KEY["key"] not in str([office.call(who, "GET", path) for path in ("secrets", "jobs/ship")])
    office.do("rita", "DELETE", f"tasks/{run}")
