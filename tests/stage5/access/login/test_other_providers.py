"""How providers differ: in their clients, their claims and the size of their tokens."""

from typing import Any

import pytest

from tests.stage5.access.login.team import Team, backend, make_api, team

__all__ = ["backend", "make_api", "team"]

ADDRESS = "boss@example.org"


@pytest.fixture(autouse=True)
def _no_rate_limit(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.access.login.device.routes.RATE", 0)


def outcome(team: Team, person: str = "ada") -> str:
    """Log in by the device flow. Returns the role, or why the login was refused."""
    answer = team.device_login(lambda code: team.provider.confirm(code["userCode"], person)).json
    return str(answer.get("role") or answer["detail"])


@pytest.mark.parametrize(
    "registered",
    [
        {"client_secret": ""},
        {"secret_in": ("form",)},
        {"secret_in": ("header",), "client_secret": "a+b%41:密"},
        {"secret_in": ("header",), "client_secret": "a+b%41", "decodes_header": False},
    ],
)
@pytest.mark.long
def test_a_client_works_however_it_is_registered(team: Team, registered: dict[str, Any]) -> None:
    vars(team.provider).update(registered)
    team.api = team.another_api()
    team.browser("ada")
    assert outcome(team) == "operator"


def test_a_device_flow_begins_with_the_secret_in_the_form_as_dex_needs(team: Team) -> None:
    assert outcome(team) == "operator"
    (form,) = (form for path, form in team.provider.requests if path == "/device/code")
    assert form["client_secret"] == team.provider.client_secret


def test_the_device_flow_can_have_its_own_client_if_people_stay_the_same(team: Team) -> None:
    team.provider.device_client = ("dts-cli", "")
    assert "need deviceClientId" in outcome(team)
    team.configure(deviceClientId="dts-cli")
    assert outcome(team) == "operator"
    team.provider.claims = {"aud": "dts"}
    assert "ID token is invalid" in outcome(team)

    team.provider.claims, team.provider.metadata = {}, {"subject_types_supported": ["pairwise"]}
    team.configure(deviceClientId="other")
    assert "write `deviceClientId: dts`" in outcome(team)
    team.provider.device_client = ("dts", "")
    team.configure(deviceClientId="dts")
    assert outcome(team) == "operator"


def test_only_a_verified_address_gives_a_role(team: Team) -> None:
    def role(claim: str, *, allowed: bool = False, **claims: Any) -> str:
        team.configure(groupsClaim=claim, groups={ADDRESS: "admin", "+1555": "admin"}, allowUnverified=allowed)
        team.provider.add("kim", **{"email": ADDRESS, "phone_number": "+1555"} | claims)
        found = outcome(team, "kim")
        return "none" if "gives no role" in found else found

    assert [role("email", email_verified=flag) for flag in (False, "false", None)] == ["none"] * 3
    assert "Verify it at the identity provider" in team.attempt("kim")[1].text
    assert [role("email", email_verified=flag) for flag in (True, "true")] == ["admin"] * 2
    assert role("email", xms_edov=True) == role("email", allowed=True) == "admin"
    assert (role("phone_number"), role("phone_number", phone_number_verified=True)) == ("none", "admin")
    assert role("preferred_username", preferred_username=ADDRESS, email_verified=False) == "none"

    # Now only the userinfo endpoint says what is verified.
    team.provider.claims = {"email": ADDRESS, "email_verified": None}
    assert role("email", email_verified=True) == "admin"
    assert role("email", email="kim@example.org", email_verified=True) == "none"


@pytest.mark.long
def test_the_domain_of_a_google_account_gives_a_role(team: Team) -> None:
    team.configure(groupsClaim="hd", groups={"example.org": "viewer"})
    team.provider.add("kim", hd="example.org")
    assert (outcome(team, "kim"), "no groups in the claim 'hd'" in outcome(team)) == ("viewer", True)


@pytest.mark.parametrize("sign", [{"_claim_names": {"groups": "src1"}}, {"hasgroups": True}])
def test_too_many_groups_are_not_taken_for_none(team: Team, sign: dict[str, Any]) -> None:
    team.provider.claims = {"groups": None} | sign
    assert outcome(team) == "operator", "the userinfo endpoint has them"
    team.provider.add("ada", groups=None)
    assert "you have too many" in team.attempt("ada")[1].text
    team.provider.answers["/userinfo"] = (401, b"")
    assert "only the groups assigned to the application" in outcome(team)


def test_a_token_may_have_a_long_header_and_thousands_of_groups(team: Team) -> None:
    team.provider.header = {"x5c": ["A" * 2000] * 3}
    team.provider.add("ada", "ops", *(f"{number:036}" for number in range(4000)))
    assert outcome(team) == "operator"
