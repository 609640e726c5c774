"""The requests of many agents share their round trips to the store, and fail one by one."""

import json
from collections.abc import Callable, Sequence
from typing import Any

import pytest

from common.domain.errors import Unavailable
from common.domain.status import Status
from common.redis_client.connect import connect
from dts_client.json_types import Document
from stage5_ops.agents.gateway.operations import Gateway
from stage5_ops.base.agent_api.protocol import PREFIX, credential_hash
from tests.conftest import OwnRedis
from tests.stage5.agents.gateway.rig import INFO, Agent, Rig

BODIES: dict[str, Callable[[Agent], Document]] = {
    "renew": lambda _: {},
    "poll": lambda _: {},
    "start": lambda agent: {"attempts": [agent.assigned(agent.name)]},
    "output": lambda agent: {"chunks": [agent.running(agent.name) | {"log": agent.name}]},
    "report": lambda agent: {"ends": [agent.running(agent.name) | {"status": "SUCCESS", "offset": 1}]},
}


def request(agent: Agent, **body: Any) -> tuple[str, str]:
    return credential_hash(agent.credential), json.dumps({"boot": agent.boot, **body})


def requests_of_new_agents(rig: Rig, name: str, agents: str) -> list[tuple[str, str]]:
    return [request(agent, **BODIES[name](agent)) for agent in map(rig.agent, agents)]


def codes(rig: Rig, name: str, requests: Sequence[tuple[str, str]]) -> list[str]:
    return [code for code, _ in Gateway(rig.store).agent_requests(PREFIX + name, requests, 600)]


def counted(rig: Rig, counter: str, act: Callable[[], object]) -> int:
    before = rig.redis.info("stats")[counter]
    act()
    return int(rig.redis.info("stats")[counter] - before)


@pytest.mark.parametrize("name", BODIES)
def test_a_batch_takes_no_more_round_trips_than_one_request(own_redis: OwnRedis, name: str) -> None:
    rig = Rig(own_redis().client())
    requests = requests_of_new_agents(rig, name, "abcdefghij")
    rig.redis.script_flush()
    assert codes(rig, name, requests[:2]) == ["", ""]
    single = counted(rig, "total_reads_processed", lambda: codes(rig, name, requests[2:3]))
    assert counted(rig, "total_reads_processed", lambda: codes(rig, name, requests[3:])) == single


def test_each_agent_gets_its_own_answer(rig: Rig) -> None:
    first, last = requests_of_new_agents(rig, "start", "ab")
    revoked = rig.agent("revoked")
    rig.identities.revoke("revoked", "admin")
    wrong = [("unknown", "{}"), request(revoked), (first[0], "{"), (first[0], last[1])]
    answers = Gateway(rig.store).agent_requests(PREFIX + "start", [first, *wrong, last], 600)
    assert [code for code, _ in answers] == ["", "UNAUTHENTICATED", "REVOKED", "NOT_JSON", "", ""]
    tasks = [json.loads(text)["grants"][0]["task"] for code, text in answers if not code]
    assert [task and task["taskId"] for task in tasks] == ["a", None, "b"]


def test_a_script_that_fails_concerns_only_its_own_request(rig: Rig) -> None:
    requests = requests_of_new_agents(rig, "output", "abc")
    rig.redis.lpush(rig.store.keys.log("b", 1), "not a log")
    assert codes(rig, "output", requests) == ["", "INTERNAL", ""]
    assert (rig.log("a"), rig.log("c")) == (b"a", b"c")


def test_a_full_store_renews_leases_and_one_that_is_away_fails_the_batch(own_redis: OwnRedis) -> None:
    server = own_redis()
    rig = Rig(server.client())
    requests = requests_of_new_agents(rig, "output", "ab")
    rig.redis.config_set("maxmemory", 1)
    assert codes(rig, "output", requests) == ["UNAVAILABLE"] * 2
    assert codes(rig, "renew", requests) == ["", ""]
    server.kill()
    with pytest.raises(Unavailable):
        codes(rig, "renew", requests)


def test_a_batch_counts_as_one_change_for_the_replicas_of_a_server(own_redis: OwnRedis) -> None:
    server = own_redis()
    with connect(f"{server.url}?replicas=auto", answer_within=20) as client:
        rig = Rig(client)
        requests = requests_of_new_agents(rig, "report", "abc")
        assert codes(rig, "report", requests[:1]) == [""]
        client.config_resetstat()
        assert codes(rig, "report", requests[1:]) == ["", ""]
        assert client.info("commandstats")["cmdstat_eval"]["calls"] == 1
        assert rig.task("b").status is rig.task("c").status is Status.SUCCESS


def test_requests_whose_answers_do_not_fit_are_repeated(rig: Rig, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.agents.gateway.operations.LARGEST_BATCH", 10)
    requests = requests_of_new_agents(rig, "start", "ab")
    assert codes(rig, "start", requests) == ["", "UNAVAILABLE"]
    assert codes(rig, "start", requests[1:]) == [""]


def test_only_one_agent_of_a_batch_gets_a_boot_id(rig: Rig) -> None:
    requests = [request(rig.agent(name, leased=False), boot="the-same-boot", info=INFO) for name in "ab"]
    assert codes(rig, "lease", requests) == ["", "BOOT_ENDED"]


def test_a_lease_costs_no_more_in_a_larger_fleet(own_redis: OwnRedis) -> None:
    rig = Rig(own_redis().client())
    rig.agent("first")
    second = counted(rig, "total_commands_processed", lambda: rig.agent("second"))
    for name in "abcde":
        rig.agent(name)
    assert counted(rig, "total_commands_processed", lambda: rig.agent("last")) == second
