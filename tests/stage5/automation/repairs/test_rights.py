"""A repair gives no secrets to a replaced revision, and stops when the person who started it loses their access."""

import json
from pathlib import Path
from uuid import uuid4

import pytest

from common.clock import SystemClock
from common.domain.rights import Role
from common.process.tokens import Tokens, hash_secret, remove_token
from stage5_ops.access.login.identity import person_name
from stage5_ops.access.login.operations import StoreSessions
from stage5_ops.access.tokens.store import Bounds, TokenStore
from stage5_ops.automation.repairs.operations import StoreRepairs
from stage5_ops.automation.repairs.services import Repairer
from tests.stage5.access.trust.office import KEY, MENDED, SHIP
from tests.stage5.automation.jobs.random_runs.clock import DAY
from tests.stage5.automation.repairs.morning import Morning
from tests.stage5.automation.repairs.morning import morning as morning  # noqa: PLC0414

ADA = person_name("https://id.example", "1", "ada")


def start_repair(morning: Morning, name: str) -> str:
    """Start the repair of two days, and let the first one succeed."""
    morning.bad_nights(2)
    keys = [work["key"] for work in morning.plan()["runs"]]
    repair = StoreRepairs.on(morning.backend.service).start_repair(keys, False, f"api-1/{name}")
    assert morning.work() == ["pay 2"]
    return repair["repairId"]


def why_stopped(morning: Morning, repair_id: str) -> str:
    assert morning.rounds() == []
    repair = morning.get(f"repairs/{repair_id}")
    assert (repair["state"], repair["counts"]["succeeded"]) == ("stopped", 1)
    assert repair["finishedAt"]
    return str(repair["items"][1]["reason"]["text"])


def add_token(morning: Morning, days: int | None = None) -> str:
    digest = hash_secret(uuid4().hex)
    TokenStore(morning.store).create("night", Role.OPERATOR, digest, days, "api-1/root")
    return digest


def log_in(morning: Morning, role: str, seconds: int = 9 * DAY) -> str:
    session = uuid4().hex[:12]
    record = {"sessionId": session, "person": ADA, "role": role, "jobs": None}
    StoreSessions.on(morning.backend.service).start_session(record, seconds, session, 60, f"api-1/{ADA}")
    return session


def test_the_repair_of_an_admin_gives_no_secret_to_a_replaced_revision(morning: Morning) -> None:
    morning.daily("ship", workflow={"tasks": {"b": SHIP}})
    morning.bad_nights(1)
    morning.daily("ship", workflow={"tasks": {"b": MENDED}})
    (run,) = morning.runs_of("ship")

    (left,) = morning.plan("root", jobs=["ship"])["leftOut"]

    assert f"dts retry {run} --from b" in left["reason"]["text"]
    assert f"`dts retry {run}`" in left["reason"]["text"]
    (work,) = next(row["work"] for row in morning.get("open-work")["jobs"] if row["jobId"] == "ship")
    key = f"ship/{work['workId']}/{work['failedAt']}/3/0"
    assert morning.states(morning.repair([{"key": key}], "root")) == ["refused"]
    morning.post("root", f"workflows/{run}/retry")
    assert morning.given(f"{run}.b").secrets == KEY


@pytest.mark.long
def test_a_follower_that_is_replaced_after_its_repair_gets_no_secret(morning: Morning) -> None:
    morning.put("root", "jobs/ship", task=SHIP, after={"job": "pay"})
    morning.scan()
    morning.work()
    (run,) = morning.runs_of("ship")
    morning.given(run, fails=True)
    morning.states(morning.repair(who="root"))
    morning.put("root", "jobs/ship", task=MENDED, after={"job": "pay"})

    assert morning.runs(run) is None
    assert morning.plan("root")["leftOut"][0]["reason"]["text"].endswith(f"dts retry {run}")


def test_a_repair_stops_when_its_token_is_revoked(morning: Morning) -> None:
    digest = add_token(morning)
    repair = start_repair(morning, "night")
    TokenStore(morning.store).revoke("night", digest, "api-1/root")
    add_token(morning)

    assert "the token night" in why_stopped(morning, repair)
    morning.repair()
    assert morning.rounds() == [["pay 3"]]


@pytest.mark.long
def test_a_repair_stops_when_its_token_expires(morning: Morning) -> None:
    add_token(morning, days=5)
    repair = start_repair(morning, "night")
    morning.clock.advance(9 * DAY)
    assert "has expired" in why_stopped(morning, repair)


@pytest.mark.long
def test_a_repair_stops_when_its_token_leaves_the_file(morning: Morning, tmp_path: Path) -> None:
    repair = start_repair(morning, "bob")
    for file in ("tokens", "unreadable"):
        Repairer(morning.store, Tokens(tmp_path / file, "", SystemClock())).step()
    assert morning.get(f"repairs/{repair}")["state"] == "running"
    morning.work(ok=False)

    morning.bad_nights(1)
    repair = morning.repair(who="bob")
    remove_token(tmp_path / "tokens", "bob")
    Repairer(morning.store, Tokens(tmp_path / "tokens", "", SystemClock())).step()
    assert morning.states(repair) == ["no-access"] * 2


@pytest.mark.parametrize("how", ["all sessions", pytest.param("one session", marks=pytest.mark.long)])
def test_a_repair_stops_when_an_admin_ends_the_login(morning: Morning, how: str) -> None:
    session = log_in(morning, "operator")
    repair = start_repair(morning, ADA)
    StoreSessions.on(morning.backend.service).end_sessions(ADA, session if how == "one session" else "", "api-1/root")
    assert "was ended" in why_stopped(morning, repair)

    log_in(morning, "operator")
    keys = [work["key"] for work in morning.plan()["runs"]]
    StoreRepairs.on(morning.backend.service).start_repair(keys, False, f"api-1/{ADA}")
    assert morning.rounds() == [["pay 3"]]


def test_a_repair_stops_when_a_new_login_has_a_lower_role(morning: Morning) -> None:
    log_in(morning, "operator")
    repair = start_repair(morning, ADA)
    log_in(morning, "viewer")
    assert "no longer an operator" in why_stopped(morning, repair)


@pytest.mark.long
def test_the_token_of_a_project_is_enough_for_its_repair(morning: Morning) -> None:
    TokenStore(morning.store).create("night", Role.OPERATOR, "0" * 64, None, "root", bounds=Bounds(["default"]))
    start_repair(morning, "night")
    assert morning.rounds() == [["pay 3"]]


@pytest.mark.long
def test_a_repair_goes_on_after_a_logout(morning: Morning) -> None:
    session = log_in(morning, "operator")
    start_repair(morning, ADA)
    StoreSessions.on(morning.backend.service).end_sessions(ADA, session, f"api-2/{ADA}")
    assert morning.rounds() == [["pay 3"]]


@pytest.mark.long
def test_a_repair_that_an_earlier_release_has_stored_goes_on(morning: Morning) -> None:
    key = f"{morning.store.keys.namespace}repair:{start_repair(morning, 'root')}"
    item = json.loads(str(morning.store.redis.hget(key, "item:1")))
    morning.store.redis.hset(key, "item:1", json.dumps(item | {"admin": True}))
    morning.store.redis.hdel(key, "tokenCreatedAt")
    assert morning.rounds() == [["pay 3"]]
