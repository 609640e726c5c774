"""Who may change a protected job, and which results it gets as a step."""

from typing import Any

import pytest

from tests.stage5.access.trust.office import HOURLY, KEY, MENDED, PLAIN, SHIP, Given, Office
from tests.stage5.automation.approvals.conftest import steps

PROTECTIONS: dict[str, dict[str, Any]] = {
    "secret": {"workflow": steps(push={"job": "push"}, ship=SHIP)},
    "approval": {"approval": {}},
    "hook": {"hook": {"secret": "key"}},
    "receiver": {"schedule": HOURLY | {"notify": "secret:key"}},
}


@pytest.mark.parametrize("protection", PROTECTIONS)
def test_only_admins_write_or_delete_a_protected_job_and_those_that_it_names(office: Office, protection: str) -> None:
    release = {"workflow": steps(push={"job": "push"})} | PROTECTIONS[protection]
    office.put("ann", "jobs/push", task=PLAIN)
    assert "only an admin" in office.refused("ann", "PUT", "jobs/release", **release)
    office.put("root", "jobs/release", **release)

    for job in ("release", "push"):
        for refusal in (
            office.refused("ann", "PUT", f"jobs/{job}", task={"content": "./mine"}),
            office.refused("ann", "DELETE", f"jobs/{job}"),
            office.apply("ann", {"jobId": job, "task": {"content": "./mine"}})[1]["detail"],
        ):
            assert "'release'" in refusal
            assert "only an admin may write or delete it" in refusal

    office.do("root", "DELETE", "jobs/release")
    office.put("ann", "jobs/push", task={"content": "./mine"})


def test_the_consoles_forms_have_the_same_guards(office: Office) -> None:
    office.put("root", "jobs/push", task=PLAIN)
    office.put("root", "jobs/release", workflow=steps(push={"job": "push"}), approval={})
    run, ann = office.failed("ship"), office.browser("ann")
    office.put("root", "jobs/ship", task=MENDED)

    edited = ann.post("/jobs/push/edit", text="task: {content: ./mine}", revision="1")
    retried = ann.post(f"/tasks/{run}/retry")

    assert edited.status == 403
    assert "is a step of the protected job" in edited.text
    assert f"dts retry {run}" in retried.text
    assert not office.runs(run)


def test_a_receiver_for_any_task_protects_nothing(office: Office) -> None:
    office.put("root", "secrets/chat", value="mailto:ops@example.com", anyTask=True)

    office.put("ann", "jobs/mine", task=PLAIN | {"notify": "secret:chat"})
    office.put("ann", "schedules/mine", job="deploy", notify="secret:chat", **HOURLY)


@pytest.mark.parametrize(
    ("author", "any_input", "gets"), [("root", False, {"his"}), ("ann", False, set()), ("ann", True, {"his", "hers"})]
)
def test_a_protected_step_gets_results_of_trusted_steps_in_an_admins_workflow(
    office: Office, author: str, any_input: bool, gets: set[str]
) -> None:
    office.put("root", "jobs/his", task=PLAIN)
    office.put("ann", "jobs/hers", task=PLAIN)
    office.put("root", "jobs/ship", task=SHIP, anyInput=any_input)
    flow = steps(his={"job": "his"}, hers={"job": "hers"}, ship={"job": "ship", "needs": ["his", "hers"]})
    run = office.post(author, "workflows", **flow)
    office.given(f"{run}.his")
    office.given(f"{run}.hers")

    given = office.given(f"{run}.ship", fails=True)

    assert given == Given(KEY, dict.fromkeys(gets, "./plain"), {"his": "SUCCESS", "hers": "SUCCESS"})
    assert ("hers, because its job is protected" in office.error(f"{run}.ship")) != any_input
    assert office.trusted(f"{run}.ship")


def test_an_admins_step_in_between_does_not_make_an_operators_results_trusted(office: Office) -> None:
    office.put("ann", "jobs/hers", task=PLAIN)
    flow = steps(hers={"job": "hers"}, pack={"needs": ["hers"]}, ship={"job": "ship", "needs": ["pack"]})
    run = office.post("root", "workflows", **flow)
    office.given(f"{run}.hers")

    assert office.given(f"{run}.pack").outputs == {"hers": "./plain"}
    assert office.given(f"{run}.ship").outputs == {}


@pytest.mark.parametrize("author", ["ann", "root"])
@pytest.mark.parametrize("how", ["waits", "retried"])
def test_a_step_whose_job_was_protected_later_gets_no_untrusted_results(office: Office, author: str, how: str) -> None:
    office.put("ann", "jobs/hers", task=PLAIN)
    office.put("root", "jobs/push", task=PLAIN, anyInput=True)
    run = office.post(author, "workflows", **steps(hers={"job": "hers"}, push={"job": "push", "needs": ["hers"]}))
    office.given(f"{run}.hers")
    if how == "retried":
        office.given(f"{run}.push", fails=True)

    office.put("root", "jobs/push", task=PLAIN, approval={})
    if how == "retried":
        office.post("ann", f"workflows/{run}/retry")

    assert office.asks(f"{run}.push")
    office.post("bob", f"tasks/{run}.push/approve")
    assert office.given(f"{run}.push", fails=True).outputs == {}
    assert "it got no results of" in office.error(f"{run}.push")


def test_an_operator_can_still_run_a_named_job_by_itself_and_stop_the_protected_one(office: Office) -> None:
    office.put("root", "jobs/push", task=PLAIN)
    office.put("root", "jobs/release", workflow=steps(push={"job": "push"}), approval={}, schedule=HOURLY)

    assert office.runs(office.start("push"))
    assert office.do("ann", "DELETE", f"workflows/{office.start('release', 'root')}")["status"] == "CANCELLED"
    assert office.do("ann", "POST", "schedules/release/pause")["paused"]
