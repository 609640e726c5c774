"""`dts apply` on a server with projects."""

from pathlib import Path
from typing import Any

import pytest

from common.features.upgrades.versions import PROJECTS
from stage5_ops.automation.apply.kinds import Step
from stage5_ops.automation.apply.operations import StoreApply
from stage5_ops.automation.jobs.store import JobStore
from tests.stage5.agents.joined.servers import Site
from tests.stage5.automation.apply.test_apply import done
from tests.stage5.projects import member
from tests.stage5.system.projects.conftest import Server, apply, job, refusal

ON_DAYS = "schedule: {cron: 0 0 * * *, calendar: days}"


@pytest.fixture
def teams(server: Server) -> Server:
    """The source ops has the projects billing and shop, and a job in each project."""
    apply(server.admin, "projects: {billing: {maxRunning: 2}, shop: {}}", *map(job, ("billing-a", "shop-a", "dump")))
    return server


def step(name: str, **fields: Any) -> Step:
    definition = {"task": {"content": "date"}, **fields}
    return Step(kind="job", id=name, revision="0", source="ops", definition=definition, rank=1)


def test_a_team_prunes_only_its_own_objects_of_a_shared_source(teams: Server) -> None:
    result = apply(teams.member("operator", "billing"), job("billing-b"), prune=True)

    assert (done(result), result["warnings"]) == (["create job billing-b", "delete job billing-a"], [])


def test_the_servers_admin_prunes_only_in_projects_that_the_files_mention(teams: Server) -> None:
    result = apply(teams.admin, job("shop-b"), prune=True)

    assert done(result) == ["create job shop-b", "delete job dump", "delete job shop-a"]
    assert "so --prune keeps job billing-a" in result["warnings"][0]
    with_quota = apply(teams.admin, job("shop-b"), "projectId: billing\nmaxRunning: 3", prune=True)
    assert done(with_quota) == ["change project billing"]
    assert done(apply(teams.admin, job("shop-b"), "projectId: billing", prune=True)) == ["delete job billing-a"]
    assert len(teams.admin.projects()) == 3


@pytest.mark.long
@pytest.mark.parametrize("document", [job("{}"), job("billing-b", "after: {job: {}}")])
def test_errors_are_the_same_whether_a_foreign_job_exists_or_not(teams: Server, document: str) -> None:
    lead = teams.member("admin", "billing")

    errors = {refusal(lead, document.replace("{}", name)).replace(name, "") for name in ("shop-a", "shop-z")}

    assert len(errors) == 1
    assert "billing" in errors.pop().partition("job ")[2].partition(":")[2]


def test_files_of_another_project_than_the_chosen_one_are_refused(teams: Server) -> None:
    assert "you have chosen another one" in refusal(teams.choosing("billing"), job("shop-a"))


def test_a_calendar_of_default_is_used_by_a_team_but_neither_changed_nor_pruned(teams: Server) -> None:
    staff, lead = teams.member("operator", "default"), teams.member("admin", "billing")
    apply(staff, "calendarId: days")

    assert done(apply(lead, job("billing-a", ON_DAYS), prune=True)) == ["change job billing-a"]
    assert "yours must begin with billing-" in refusal(lead, "calendarId: days", takeOver=True)
    why = refusal(staff, job("dump"), prune=True)
    assert ("schedules of other projects use it" in why, "billing" in why) == (True, False)


@pytest.mark.long
def test_the_task_manager_checks_each_step_with_the_role_in_its_project(teams: Server) -> None:
    service = StoreApply.on(member(teams.service, billing="admin", shop="operator", default="viewer"))
    protected = [step(name, approval=True) for name in ("billing-b", "shop-b")]
    assert [bool(why) for why in service.apply_problems(protected, True)] == [False, True]
    assert service.lock_apply("mine", {})

    steps = [step("billing-b"), step("shop-b")]
    assert [service.apply_steps("mine", steps[at:], [at, 2], "ann", True)["done"] for at in (0, 1)] == [1, 1]
    assert service.apply_steps("mine", [step("billing-c"), step("other")], [0, 2], "ann", True)["done"] == 0

    found = JobStore(teams.store).read(["billing-b", "shop-b", "other"])
    assert [stored and stored.trusted for stored in found] == [True, False, None]


def test_one_teams_apply_is_invisible_to_others_and_locks_out_only_that_team(teams: Server) -> None:
    billing, shop = (StoreApply.on(member(teams.service, **{name: "operator"})) for name in ("billing", "shop"))
    also_viewer = StoreApply.on(member(teams.service, billing="operator", shop="viewer"))
    assert billing.lock_apply("first", {"source": "ops"})

    assert (shop.running_apply(), bool(also_viewer.running_apply())) == (None, True)
    assert [service.lock_apply("second", {}) for service in (also_viewer, shop)] == [False, True]
    assert done(apply(teams.admin, job("other"))) == ["create job other"]


def test_a_team_keeps_its_receiver_in_git_and_the_servers_admin_its_quotas(teams: Server) -> None:
    lead, operator = teams.member("admin", "billing"), teams.member("operator", "billing")
    own = "projectId: billing\nnotify: mailto:billing@example.com"

    assert "needs the role admin in the project billing" in refusal(operator, own)
    assert done(apply(lead, own, source="billing")) == ["change project billing"]
    assert done(apply(operator, own)) == done(apply(teams.admin, "projectId: billing\nmaxRunning: 2")) == []
    assert "only an admin of the server" in refusal(lead, "projectId: billing\nmaxRunning: 3")
    assert refusal(lead, "projectId: shop") == refusal(lead, "projectId: web").replace("web", "shop")
    apply(teams.admin, "projectId: billing\nmaxRunning: null")
    (billing,) = lead.projects()
    assert (billing["maxRunning"], billing["notify"]) == (None, {"url": "mailto:billing@example.com"})


def test_files_add_no_project_that_would_adopt_something_or_whose_jobs_cross_its_border(server: Server) -> None:
    apply(server.admin, job("billing-a"))

    assert "Add it with `dts project add billing`" in refusal(server.admin, "projectId: billing")
    assert "would stay outside of shop" in refusal(
        server.admin, "projectId: shop", job("shop-a", "after: {job: billing-a}")
    )
    assert done(apply(server.admin, "projectId: shop", dryRun=True)) == ["create project shop"]
    assert PROJECTS not in server.store.used_features()


@pytest.mark.long
def test_one_apply_adds_a_project_with_a_job_whose_files_it_can_read(own_site: Site, tmp_path: Path) -> None:
    (tmp_path / "export.sh").write_text("date")
    (tmp_path / "all.yaml").write_text(f"projectId: billing\n---\n{job('billing-a', 'files: [export.sh]')}")
    dts = own_site.server.succeeds

    assert "2 created" in dts("apply", tmp_path)

    with own_site.client() as admin:
        own_site.server.env["DTS_API_TOKEN"] = admin.create_token("lead", "admin", projects=["billing"])["token"]
    assert "export.sh" in dts("job", "files", "billing-a")
    assert "2 unchanged" in dts("apply", tmp_path, "--prune")


def test_a_job_of_another_project_is_neither_created_nor_changed(teams: Server) -> None:
    lead = teams.member("admin", "billing")
    staff = teams.member("operator", "default")
    before = list(teams.admin.jobs())

    assert "yours must begin with billing-" in refusal(lead, job("shop-a", "description: mine"))
    assert "the prefix of another project" in refusal(staff, job("shop-b"))
    assert list(teams.admin.jobs()) == before


def test_another_source_an_outdated_plan_and_empty_files_change_nothing(teams: Server) -> None:
    plan = apply(teams.admin, job("dump"), prune=True, dryRun=True)["planId"]
    apply(teams.admin, job("newer"))
    before = list(teams.admin.jobs())

    assert "belongs to the source" in refusal(teams.admin, job("dump"), source="other")
    assert "changed" in refusal(teams.admin, job("dump"), prune=True, planId=plan)
    assert "--prune refuses" in refusal(teams.admin, "jobs: []", prune=True)
    assert list(teams.admin.jobs()) == before
