"""Who a person is, and which role their groups give them."""

import re
from typing import Any

import pytest

from common.features.upgrades.versions import FEATURES, STAGE_5_FEATURES
from common.process.tokens import NAME
from stage5_ops.access.login.errors import LoginRefused
from stage5_ops.access.login.identity import caller_id, person_name
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.operations import StoreJobs
from tests.stage5.access.login.team import GROUPS, Team, backend, make_api, team

__all__ = ["backend", "make_api", "team"]

ISSUER = "https://id.example.com"
ALICE = person_name(ISSUER, "1", "alice")


@pytest.mark.parametrize("chosen", ["admin", ALICE, f"x/{ALICE}", "a b\nc\x1b[2J\u202e\ud800", "\uff5e", "", "x" * 500])
def test_no_chosen_name_looks_like_a_token_or_another_person(chosen: str) -> None:
    name = person_name(ISSUER, "2", chosen)
    assert re.fullmatch(r"[\w.@-]{1,47}~[0-9a-f]{16}", name)
    assert not NAME.fullmatch(name)
    assert caller_id(f"api-1/{name}") == caller_id(f"api-2/{person_name(ISSUER, '2', 'bob')}")
    assert caller_id(f"api-1/{name}") not in (caller_id(f"api-1/{ALICE}"), caller_id("api-1/admin"))


def test_a_person_is_issuer_and_subject() -> None:
    # Approvals compare these ids with stored ones, so they must never change.
    assert ALICE == "alice~47202e54e3778eb7"
    assert len({ALICE, person_name("https://other.example", "1", "alice"), person_name(f"{ISSUER}1", "", "alice")}) == 3
    assert caller_id("api-1/ci") == caller_id("api-2/ci") == "token:ci"
    assert caller_id("schedule:nightly") == "schedule:nightly"


def test_two_people_with_one_name_and_address_stay_two(team: Team) -> None:
    first = team.session("ada")
    team.provider.add("ada", "ops", subject="somebody-else")
    second = team.session("ada")
    assert team.ask(first).json["name"] != team.ask(second).json["name"]
    assert len(team.ask(second, "GET /api/v1/sessions").json["sessions"]) == 1
    refusal = team.ask(team.admin, "DELETE /api/v1/sessions?person=ada")
    assert (refusal.status_code, team.name("ada") in refusal.json["detail"], len(team.sessions())) == (400, True, 2)


def test_the_highest_role_counts_and_a_runner_gets_the_jobs_of_all_groups(team: Team) -> None:
    for groups, expected in [
        (["staff", "unknown"], ("viewer", None)),
        (["sales", "ops"], ("operator", None)),
        (list(GROUPS), ("admin", None)),
        (["staff", "sales", "finance"], ("runner", ["export", "report*"])),
    ]:
        team.provider.add("kim", *groups)
        found = team.ask(team.session("kim")).json
        assert (found["kind"], found["role"], found["jobs"]) == ("person", *expected)


def test_groups_and_the_login_file_are_read_at_each_login(team: Team) -> None:
    before = team.session("ada")
    team.provider.add("ada", "staff")
    assert [team.ask(one).json["role"] for one in (before, team.session("ada"))] == ["operator", "viewer"]
    team.configure(groups={"ops": "operator"})
    with pytest.raises(LoginRefused, match="the provider sent the groups staff"):
        team.session("ada")


@pytest.mark.parametrize(
    ("claim", "claims"),
    [
        ("realm_access.roles", {"realm_access": {"roles": ["ops"]}}),
        ("https://example.com/groups", {"https://example.com/groups": ["ops", 7, {}]}),
        ("role", {"role": "ops"}),
    ],
)
@pytest.mark.long
def test_groups_can_be_in_another_claim(team: Team, claim: str, claims: dict[str, Any]) -> None:
    team.configure(groupsClaim=claim, nameClaim="email")
    team.provider.add("kim", "admins", **claims)
    found = team.ask(team.session("kim")).json
    assert (found["role"], found["name"].partition("~")[0]) == ("operator", "kim@example.org")


@pytest.mark.long
def test_groups_that_the_id_token_lacks_come_from_userinfo_of_the_same_subject(team: Team) -> None:
    team.provider.claims = {"groups": None}
    team.browser("ada")
    team.provider.answers["/userinfo"] = (200, b'{"sub": "somebody-else", "groups": ["admins"]}')
    assert team.attempt("ada")[1].status == 403
    assert [one["role"] for one in team.sessions()] == ["operator"]


@pytest.mark.long
def test_a_person_who_is_a_runner_starts_only_their_jobs_under_their_name(team: Team) -> None:
    team.backend.store.announce("scheduler s1", [*STAGE_5_FEATURES, *FEATURES], 600)
    for job_id in ("report", "deploy"):
        StoreJobs.on(team.backend.service).put_job(job_id, Job.of({"task": {"content": "true"}}), "api-1/admin")
    team.provider.add("张伟", "sales")
    secret, name = team.session("张伟"), team.name("张伟")
    assert team.ask(secret, "POST /api/v1/jobs/deploy/runs", params={}).status_code == 404
    task_id = team.ask(secret, "POST /api/v1/jobs/report/runs", params={}).json["taskId"]
    assert team.ask(secret, f"GET /api/v1/tasks/{task_id}").json["job"]["startedBy"] == f"api-1/{name}"
    assert (name[:3], [one["user"] for one in team.audit("job.run")]) == ("张伟~", [name])
    assert team.ask(secret, "GET /api/v1/agents").json["detail"].startswith(f"{name} has the role runner")


def test_userinfo_about_another_subject_is_ignored(team: Team) -> None:
    team.provider.claims = {"groups": None}
    team.provider.answers["/userinfo"] = (200, b'{"sub": "somebody-else", "groups": ["admins"]}')
    assert (team.attempt("ada")[1].status, team.sessions()) == (403, [])
