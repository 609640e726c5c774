"""Join tokens, joining and revoking, through the REST API."""

import json
import logging
from collections import Counter
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing
from datetime import timedelta
from pathlib import Path
from threading import Barrier
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.errors import BadSetting, DtsError, DuplicateAgent, Rejected
from common.features.audit.entry import AuditQuery
from common.process.tokens import hash_secret
from common.registries.redis_lease import RedisLeaseRegistry
from dts_client import Client
from dts_tools.lab.until import until
from stage5_ops.agents.enrollment.identity_store import Identities
from stage5_ops.agents.enrollment.join_token_store import JoinTokens
from stage5_ops.agents.enrollment.keys import EnrollmentKeys
from stage5_ops.agents.enrollment.models import NewJoinToken
from stage5_ops.agents.enrollment.operations import Enrollment, issue
from stage5_ops.agents.enrollment.services import RevokedAgentsScan
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.agents.presence.keys import GatewayKeys
from stage5_ops.agents.presence.store import Presence
from stage5_ops.base.agent_api.capacity import MOST_AGENTS
from tests.stage5.access.secrets.conftest import add_keyring, key_file
from tests.stage5.access.tokens.conftest import Managers, ask
from tests.stage5.agents.enrollment.conftest import TOKENS, join, new_token
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, MakeApi, Tokens

FINGERPRINT = f"sha256:{'ab' * 32}"


def refusal(answer: Any) -> str:
    return f"{answer.status_code} {answer.json['code']} {answer.json['detail']}"


def states(api: ConsoleApp, admin: str) -> list[str]:
    return [one["state"] for one in ask(api, admin, path=TOKENS).json["joinTokens"]]


def audited(backend: ConsoleBackend, verb: str) -> list[dict[str, Any]]:
    return backend.service.audit_page(AuditQuery(verb=verb))[0][::-1]


def identities(backend: ConsoleBackend) -> Identities:
    return Identities(backend.redis, backend.keys)


def test_an_agent_gets_the_labels_of_its_token_and_can_repeat_the_join(
    api: ConsoleApp, admin: str, backend: ConsoleBackend, managers: Managers
) -> None:
    token = new_token(api, admin, labels={"role": "db"})
    managers.lose.append("join_agent")
    assert join(api, token).json == join(api, token).json == {"agent": "db1", "labels": {"role": "db"}}
    assert "JOIN_REFUSED the join token was used already" in refusal(join(api, token, "db2"))
    assert "has joined as db1" in refusal(join(api, token, "db2", credential="db1"))
    assert states(api, admin) == ["used"]
    (created,), (joined,) = audited(backend, "join-token"), audited(backend, "agent.join")
    assert (created["user"], joined["ids"], joined["address"]) == ("admin", ["db1", *created["ids"]], "127.0.0.1")


def connect_agents(backend: ConsoleBackend, count: int) -> None:
    backend.redis.zadd(GatewayKeys(backend.keys).leases, {f"other{number}": 1 for number in range(count)})


def test_a_full_fleet_refuses_new_agents_until_one_is_gone(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    token = new_token(api, admin, uses=4)
    connect_agents(backend, MOST_AGENTS - 2)
    assert join(api, token, "connects").status_code == 200
    backend.redis.zadd(GatewayKeys(backend.keys).leases, {"connects": 1})
    assert join(api, token, "never-connects").status_code == 200
    assert "409 TOO_MANY_AGENTS the limit of 2,000 connected agents" in refusal(join(api, token, "third"))
    assert join(api, token, "connects").status_code == 200

    backend.redis.zincrby(EnrollmentKeys(backend.keys).recent, -61_000, "never-connects")
    assert join(api, token, "third").status_code == 200
    assert join(api, token, "fourth").status_code == 409

    Presence(backend.redis, backend.keys).lost("other0", "its-boot", 1)
    assert join(api, token, "fourth").status_code == 200


def test_each_task_api_makes_room_for_more_agents(api: ConsoleApp, admin: str, backend: ConsoleBackend) -> None:
    digest = JoinToken.parse(new_token(api, admin, uses=2)).digest
    connect_agents(backend, 2 * MOST_AGENTS - 1)
    with closing(RedisLeaseRegistry(backend.redis, backend.keys, 120, SystemClock())) as registry:
        enrollment = Enrollment(backend.store, registry=registry)

        def answer(agent: str) -> str:
            return enrollment.join_agent(agent, digest, hash_secret(agent), "")["answer"]

        def start_api(name: str) -> None:
            # A thread creates the entry.
            registry.register("live-apis", name, {"boot": name})
            until(lambda: name in registry.members("live-apis"))

        start_api("first")
        assert answer("db1") == "FULL"
        start_api("second")
        assert answer("db1") == "OK"
        assert answer("db2") == "FULL"


def test_an_expired_token_admits_only_those_that_have_joined_with_it(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    token = new_token(api, admin, uses=5)
    assert join(api, token).status_code == 200
    ((token_id, stored),) = backend.redis.hgetall("join:tokens").items()
    expiry = ask(api, admin, path=TOKENS).json["joinTokens"][0]["expiresAt"]
    backend.redis.hset("join:tokens", token_id, str(stored).replace(expiry, "2020-01-01T00:00:00.000Z"))
    assert "403 JOIN_REFUSED the join token has expired" in refusal(join(api, token, "db2"))
    assert (join(api, token).status_code, states(api, admin)) == (200, ["expired"])
    new_token(api, admin, seconds=1)
    until(lambda: states(api, admin) == ["expired"], what="the old token to be deleted, and the new one to expire")


def test_revoked_foreign_and_damaged_tokens_are_refused(api: ConsoleApp, admin: str, backend: ConsoleBackend) -> None:
    token = new_token(api, admin)
    path = f"{TOKENS}/{JoinToken.parse(token).digest[:12]}"
    assert ask(api, admin, "DELETE", path).status_code == ask(api, admin, "DELETE", path).status_code == 200
    assert ask(api, admin, "DELETE", f"{TOKENS}/{'0' * 12}").status_code == 404
    assert "was revoked" in refusal(join(api, token))
    assert "for another server" in refusal(join(api, JoinToken.new().text))
    assert "incomplete" in refusal(join(api, token[:-1]))
    assert "not a join token" in refusal(join(api, admin))
    assert (identities(backend).all(), states(api, admin)) == ([], ["revoked"])
    assert ask(api, new_token(api, admin), path="/api/v1/tasks").status_code == 401


def test_a_name_that_exists_is_not_taken_over_and_the_token_stays_valid(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    join(api, new_token(api, admin))
    backend.agent("direct")
    backend.agent("stopped")
    backend.leases.release("stopped", "b")
    token = new_token(api, admin)
    assert "409 NAME_TAKEN an agent named db1 has joined" in refusal(join(api, token, "db1", "other"))
    assert "has joined" in refusal(join(api, new_token(api, admin, reuse="db1"), "db1", "other"))
    assert all("a direct agent" in refusal(join(api, token, name)) for name in ("direct", "stopped"))
    assert "still has a lease" in refusal(join(api, new_token(api, admin, reuse="direct"), "direct"))
    assert join(api, token, "db2").status_code == 200
    assert join(api, new_token(api, admin, reuse="stopped"), "stopped").status_code == 200
    with pytest.raises(DuplicateAgent, match="name of a joined agent"):
        backend.agent("stopped")


def test_a_revoked_name_needs_its_own_token_and_the_end_of_its_lease_and_tasks(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    first = new_token(api, admin)
    join(api, first)
    assert backend.leases.take("db1", "b", 600, {"joined": 1, "slots": 4})
    held = backend.run(backend.submit("backup"), "db1")
    for _ in range(2):
        assert ask(api, admin, "POST", "/api/v1/agents/db1/revoke").json["agent"] == "db1"
    assert (backend.redis.ttl("agent:db1") > 500, len(audited(backend, "agent.revoke"))) == (True, 1)
    assert "credential was revoked" in refusal(join(api, first))
    assert "name of a revoked agent" in refusal(join(api, new_token(api, admin), "db1", "new"))
    token = new_token(api, admin, reuse="db1")
    assert "for another name" in refusal(join(api, token, "db2"))
    backend.redis.delete("agent:db1")
    assert "still has a lease or tasks" in refusal(join(api, token, "db1", "new"))
    backend.ends(held)
    assert join(api, token, "db1", "new").status_code == 200
    old, new = (identities(backend).whose(hash_secret(credential)) for credential in ("db1", "new"))
    assert (old and old.revoked, new and new.revoked, identities(backend).all()) == (True, False, [new])


def test_a_revoked_agent_is_forgotten_but_its_credential_and_name_stay_refused(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    first = new_token(api, admin)
    join(api, first)
    join(api, new_token(api, admin), "off", "off")
    for name in ("db1", "off"):
        assert backend.leases.take(name, "b", 600, {"joined": 1, "slots": 4})
    held = backend.run(backend.submit("backup"), "db1")
    ask(api, admin, "POST", "/api/v1/agents/db1/revoke")
    backend.redis.delete("agent:db1", "agent:off")

    def listed_after_scan(forget_after: float) -> list[str]:
        RevokedAgentsScan(backend.store, forget_after).step()
        assert [identity.agent for identity in identities(backend).all()] == backend.store.agents()
        return backend.store.agents()

    assert listed_after_scan(0) == ["db1", "off"]
    backend.ends(held)
    assert listed_after_scan(3600) == ["db1", "off"]
    assert listed_after_scan(0) == ["off"]
    assert "db1" not in backend.store.seen_agents()
    old = identities(backend).whose(hash_secret("db1"))
    assert (old and old.revoked, "credential was revoked" in refusal(join(api, first))) == (True, True)
    assert "name of a revoked agent" in refusal(join(api, new_token(api, admin), "db1", "new"))
    with pytest.raises(DtsError, match="join"):
        backend.agent("db1")
    assert join(api, new_token(api, admin, reuse="db1"), "db1", "new").status_code == 200


@pytest.mark.parametrize(("uses", "names", "refused"), [(3, "abcdefgh", "USED"), (8, "aaaabbcc", "TAKEN")])
def test_joins_at_once_exceed_no_token_and_share_no_name(redis: Redis, uses: int, names: str, refused: str) -> None:
    backend, together = ConsoleBackend(redis), Barrier(len(names))
    digest = JoinToken.parse(issue(backend.service, NewJoinToken(uses=uses), "test")["token"]).digest

    def join_as(number: int) -> str:
        together.wait(30)
        return identities(backend).join(names[number], digest, hash_secret(str(number)))[0]

    with ThreadPoolExecutor(len(names)) as pool:
        assert Counter(pool.map(join_as, range(len(names)))) == {"OK": 3, refused: 5}
    assert JoinTokens(redis, backend.keys).all(0)[0]["used"] == len(identities(backend).all()) == 3


def test_failed_joins_are_counted_in_the_audit_log_and_store_nothing_else(
    api: ConsoleApp, backend: ConsoleBackend
) -> None:
    for number in range(30):
        join(api, JoinToken.new().text, f"guess-{number}")
    api.app.refusals.close()
    (entry,) = backend.service.audit_page(AuditQuery())[0]
    assert (entry["problem"], entry["tried"], entry["count"]) == ("JOIN_REFUSED", "POST /agent/v1/join", 30)
    assert backend.redis.keys() == ["audit"]


@pytest.mark.parametrize(
    "body",
    [{"seconds": 0}, {"uses": 0}, {"labels": {"a:b": "c"}}, {"labels": {"dts.agent": "x"}}, {"reuse": "a", "uses": 2}],
)
def test_invalid_terms_create_no_token(api: ConsoleApp, admin: str, body: dict[str, Any]) -> None:
    assert (ask(api, admin, "POST", TOKENS, **body).status_code, states(api, admin)) == (422, [])


def test_spent_tokens_make_room_at_the_limit(api: ConsoleApp, admin: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.agents.enrollment.join_token_store.MAX_TOKENS", 1)
    token = new_token(api, admin)
    assert "which is the limit" in refusal(ask(api, admin, "POST", TOKENS))
    join(api, token)
    new_token(api, admin)
    assert states(api, admin) == ["valid"]


def test_the_token_pins_the_announced_ca_and_its_secret_is_kept_nowhere(
    api: ConsoleApp, admin: str, backend: ConsoleBackend, managers: Managers, caplog: pytest.LogCaptureFixture
) -> None:
    caplog.set_level(logging.DEBUG)
    assert JoinToken.parse(new_token(api, admin)).fingerprint == ""
    JoinTokens(backend.redis, backend.keys).announce("https://dts.example:8443", FINGERPRINT)
    token = JoinToken.parse(f" {new_token(api, admin)}\r\n")
    assert (token.fingerprint, join(api, token.text).status_code) == (FINGERPRINT, 200)
    shown = ask(api, admin, path=TOKENS).text + ask(api, admin, path="/api/v1/audit").text + caplog.text
    assert token.digest not in shown
    assert token.secret not in f"{shown} {token} {managers.calls} {backend.redis.hgetall('join:tokens')}"
    with pytest.raises(BadSetting, match="incomplete"):
        JoinToken.parse(token.text[:-3])


def test_the_local_agent_replaces_its_own_credential_but_no_other_machine(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    known = identities(backend)
    backend.agent("local")
    known.enroll_local("local", {}, "first")
    assert known.enroll_local("local", {"zone": "a"}, "second").labels == {"zone": "a"}
    assert known.enroll_local("local", {}, "first").revoked
    known.revoke("local", "test")
    assert known.enroll_local("local", {}, "second").revoked
    join(api, new_token(api, admin))
    with pytest.raises(Rejected, match="another machine has joined"):
        known.enroll_local("db1", {}, "third")


def test_the_client_manages_tokens_and_agents_and_only_as_an_admin(make_api: MakeApi, tokens: Tokens) -> None:
    api = make_api(api_tokens=tokens.path)
    url = api.serve()
    with Client(url, tokens.admin) as client:
        created = client.create_join_token({"role": "db"}, expires=timedelta(hours=2), uses=2)
        join(api, created["token"])
        assert (client.revoke_join_token(created["tokenId"]), client.revoke_join_token("none")) == (True, False)
        assert [(one["state"], one["used"]) for one in client.join_tokens()] == [("revoked", 1)]
        for method, path in (("POST", TOKENS), ("GET", TOKENS), ("POST", "/api/v1/agents/db1/revoke")):
            assert ask(api, tokens.operator, method, path).status_code == 403
        assert [(one["agent"], one["revokedAt"]) for one in client.joined_agents()] == [("db1", None)]
        assert (client.revoke_agent("db1"), client.revoke_agent("db2")) == (True, False)
        assert client.joined_agents()[0]["revokedAt"]


def test_a_secret_is_only_limited_to_a_name_that_no_other_machine_can_pick(
    api: ConsoleApp, admin: str, backend: ConsoleBackend, tmp_path: Path
) -> None:
    def limit(agent: str) -> Any:
        return ask(api, admin, "PUT", "/api/v1/secrets/db", value="correct-horse", labels={"dts.agent": agent})

    add_keyring(backend.store, key_file(tmp_path / "keys"))
    assert "409 SECRET_REFUSED no agent is named db1" in refusal(limit("db1"))
    join(api, new_token(api, admin))
    assert limit("db1").status_code == 201
    identities(backend).revoke("db1", "admin")
    assert "revoked agent" in refusal(join(api, new_token(api, admin), credential="other"))

    # The agent of a server frees its name when it gets another one.
    identities(backend).enroll_local("old", {}, "local")
    assert limit("old").status_code == 200
    identities(backend).enroll_local("new", {}, "local")
    assert "409 NAME_TAKEN a secret is limited to the name old" in refusal(join(api, new_token(api, admin), "old"))
    assert join(api, new_token(api, admin), "ol").status_code == 200
    assert join(api, new_token(api, admin, reuse="old"), "old").status_code == 200


def test_joining_again_takes_the_labels_of_a_valid_new_token_once_the_agent_has_stopped(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    old, new = {"role": "db", "zone": "a"}, {"role": "db"}
    first, second = new_token(api, admin, labels=old), new_token(api, admin, labels=new)
    join(api, first)
    assert backend.leases.take("db1", "b", 600, {"joined": 1, "slots": 4})
    for labels in ({}, {"zone": "a", "role": "db"}):
        assert join(api, new_token(api, admin, labels=labels)).json["labels"] == old
    assert "stop the agent" in refusal(join(api, second))
    backend.leases.release("db1", "b")
    assert "for another name" in refusal(join(api, new_token(api, admin, labels=new, reuse="db2")))
    assert join(api, second).json["labels"] == join(api, second).json["labels"] == new
    assert "used already" in refusal(join(api, first))
    assert "used already" in refusal(join(api, second, "db2"))
    assert [agent.labels for agent in identities(backend).all()] == [new]


@pytest.mark.parametrize("forget_after", [3600, 0])
@pytest.mark.parametrize("given", [{}, {"labels": {}}, {"labels": {"zone": "b"}}])
def test_a_reused_name_keeps_its_labels_unless_others_are_given(
    api: ConsoleApp, admin: str, backend: ConsoleBackend, given: dict[str, Any], forget_after: float
) -> None:
    join(api, new_token(api, admin, labels={"role": "db"}))
    ask(api, admin, "POST", "/api/v1/agents/db1/revoke")
    RevokedAgentsScan(backend.store, forget_after).step()
    # A script for a rebuild may start again from its beginning.
    assert ask(api, admin, "POST", "/api/v1/agents/db1/revoke").status_code == 200
    assert len(identities(backend).all()) == (1 if forget_after else 0)
    browser = api.browser()
    browser.log_in(admin)
    assert 'value="role=db"' in browser.get("/join?reuse=db1").text
    joined = join(api, new_token(api, admin, reuse="db1", **given), "db1", "new")
    assert joined.json["labels"] == given.get("labels", {"role": "db"})


def test_tokens_of_agents_and_of_servers_never_replace_each_other(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    for_agent, for_server = new_token(api, admin), new_token(api, admin, server=True)
    assert "this token is for a server" in refusal(join(api, for_server))
    assert identities(backend).join("db1", hash_secret(for_server), "0" * 64) == ("UNKNOWN", None)
    assert JoinTokens(backend.redis, backend.keys).use_for_server(hash_secret(for_agent), "a", spend=True) == "UNKNOWN"
    assert states(api, admin) == ["valid", "valid"]
    for more in ({"uses": 2}, {"seconds": 86_401}, {"labels": {"a": "b"}}):
        assert ask(api, admin, "POST", TOKENS, server=True, **more).status_code == 422


def test_only_the_same_server_can_repeat_its_join_and_only_while_the_token_is_valid(
    api: ConsoleApp, admin: str, backend: ConsoleBackend
) -> None:
    tokens, digest = JoinTokens(backend.redis, backend.keys), hash_secret(new_token(api, admin, server=True))
    assert tokens.use_for_server(digest, "b", spend=False) == "OK"
    assert [tokens.use_for_server(digest, claim, spend=True) for claim in "aab"] == ["OK", "OK", "USED"]
    key = EnrollmentKeys(backend.keys).tokens
    stored = str(backend.redis.hget(key, digest[:12]))
    backend.redis.hset(key, digest[:12], json.dumps(json.loads(stored) | {"expiresAt": "2001-01-01T00:00:00.000Z"}))
    assert tokens.use_for_server(digest, "a", spend=True) == "EXPIRED"
    tokens.revoke(digest[:12], "test")
    assert tokens.use_for_server(digest, "a", spend=True) == "REVOKED"


@pytest.mark.parametrize("steps", [["retire"], ["retire", "revoke"], ["revoke", "retire"]])
def test_a_retired_local_agent_returns_unless_an_admin_has_revoked_it(
    steps: list[str], backend: ConsoleBackend
) -> None:
    known = identities(backend)
    known.enroll_local("own", {}, "0" * 64)
    for step in steps:
        known.retire("own") if step == "retire" else known.revoke("own", "admin")
    assert [agent.revoked for agent in known.all()] == [True]
    assert known.enroll_local("own", {}, "0" * 64).revoked == ("revoke" in steps)
