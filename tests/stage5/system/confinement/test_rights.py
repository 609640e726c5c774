"""Roles that differ by project, and the choice of a project."""

from typing import Any

import pytest

from common.domain.errors import NeedsAdmin
from common.domain.rights import Grant, Rights, Role
from common.domain.task import Submission
from common.features.operations.declarations import From, operation_of, reads
from common.features.schedules.schedule import Schedule
from stage5_ops.automation.jobs.model import Job
from stage5_ops.system.confinement.service import ConfinedService
from tests.stage5.projects import member
from tests.stage5.system.confinement.conftest import Teams


def test_our_operations_must_name_their_project_and_those_of_others_are_for_the_server() -> None:
    def things(_: object) -> None: ...

    assert operation_of(reads(Role.VIEWER)(things)).project is From.SERVER
    things.__module__ = "stage5_ops.things"
    with pytest.raises(TypeError, match="where its project comes from"):
        reads(Role.VIEWER)(things)


def test_an_admin_of_one_project_is_no_admin_where_it_is_an_operator(teams: Teams) -> None:
    person: Any = member(teams.service, billing="admin", zebra="operator", lender="viewer")
    for project, trusted in (("billing", True), ("zebra", False)):
        (submitted,) = person.submit_all([Submission.of(content="true", project=project)], "api/ann")
        assert person.get(submitted.task_id).trusted is trusted
    with pytest.raises(NeedsAdmin):
        person.delete_job("zebra-release", "api/ann", admin=True)
    with pytest.raises(NeedsAdmin, match="role operator in the project lender"):
        person.submit_all([Submission.of(content="true", project="lender")], "api/ann")


def test_the_patterns_of_a_runner_hold_only_in_their_own_project(teams: Teams) -> None:
    rights = Rights((Grant(Role.RUNNER, "billing", ("*",)), Grant(Role.RUNNER, "zebra", ("zebra-steps",))))
    for chosen, listed in (("", ["billing-release", "billing-steps", "billing-thing"]), ("zebra", ["zebra-steps"])):
        runner: Any = ConfinedService(teams.service, rights, chosen)
        assert [job["jobId"] for job in runner.jobs(10)["jobs"]] == listed
        assert (runner.job("zebra-thing"), runner.get("zebra-thing-run")) == (None, None)
        assert runner.get("zebra-steps-run.a").spec.content == ""


def test_the_list_of_jobs_pauses_only_the_own_schedules(teams: Teams) -> None:
    ann = teams.visitor("ann")
    for name, is_own in (("billing-nightly", True), ("zebra-nightly", False)):
        assert (f'name="one" value="{name}"' in ann.page("/jobs").text) is is_own
        assert ann.page("/jobs/pause", "POST", {"one": name, "reason": "upgrade"}).status == (303 if is_own else 422)
        assert (f'value="{name}"' in teams.visitor("root").page("/jobs?paused=1").text) is is_own


def test_only_people_with_several_projects_choose_one_and_it_stays_in_the_address(teams: Teams) -> None:
    root, came_from = teams.visitor("root"), {"Referer": "http://localhost/runs?project=billing"}
    assert "All projects" not in teams.visitor("ann").page("/jobs").text
    assert 'href="/jobs?project=billing"' in root.page("/jobs").text
    assert root.page("/jobs?failing=1", **came_from).text.strip() == "/jobs?failing=1&project=billing"
    text = root.page("/jobs?project=billing").text
    assert ("billing-steps" in text, "zebra-steps" in text) == (True, False)
    assert "zebra-steps" in root.page("/jobs?project=", **came_from).text
    assert "Redis" in root.page("/system", **came_from).text
    assert "there is no project biling" in root.call("/api/v1/jobs?project=biling").json["detail"]


def test_a_team_sets_its_receiver_on_its_page_and_the_servers_admin_its_quotas(teams: Teams) -> None:
    ann, root, path = teams.visitor("ann"), teams.visitor("root"), "/projects/billing"
    assert ann.page(path, "POST", {"notify": "secret:billing-thing"}).status == 303
    assert ann.page(path, "POST", {"maxRunning": "99"}).status == 403
    refused = root.page(path, "POST", {"maxRunning": "many"})
    assert (refused.status, 'value="many"' in refused.text) == (422, True)
    assert root.page(path, "POST", {"maxRunning": "7"}).status == 303
    text = ann.page(path).text
    assert all(part in text for part in ("2 / 7", 'value="secret:billing-thing"', "borrowed from lender", ">ann<"))
    assert ann.page(path, "POST", {"notify": "https://example.com/private-key"}).status == 303
    teams.token("vera", "viewer")
    for shown in (teams.visitor("vera").page(page).text for page in (path, "/projects")):
        assert ("example.com" in shown, "private-key" in shown) == (True, False)


@pytest.mark.parametrize(("decide", "state"), [("approve_task", "approved"), ("reject_task", "rejected")])
def test_a_member_decides_on_a_run_of_its_project_by_the_runs_id(teams: Teams, decide: str, state: str) -> None:
    root: Any = teams.service
    job = Job.of({"approval": True, "workflow": {"tasks": {"ship": {"content": "true"}}}})
    for team in ("billing", "zebra"):
        root.put_job(f"{team}-ship", job, "api/root", admin=True)
        root.run_job(f"{team}-ship", {}, "api/root", run_id=f"{team}-ship-run")
    bob: Any = member(teams.service, billing="operator")
    assert bob.approval("billing-ship-run", "api/bob")["answer"] == "OK"
    assert getattr(bob, decide)("billing-ship-run", "api/bob")["request"]["state"] == state
    assert (
        bob.approval("zebra-ship-run") == getattr(bob, decide)("zebra-ship-run", "api/bob") == {"answer": "NOT_FOUND"}
    )


def test_a_call_for_two_projects_is_trusted_only_from_an_admin_of_both(teams: Teams) -> None:
    schedule = Schedule.of({"cron": "0 3 * * *", "task": {"content": "true"}})
    for role, trusted in (("operator", False), ("admin", True)):
        person: Any = member(teams.service, billing="admin", zebra=role)
        person.put_schedules([(f"billing-{role}", schedule), (f"zebra-{role}", schedule)], "api/ann")
        assert [stored and stored.trusted for stored in teams.store.schedules([f"zebra-{role}"])] == [trusted]
