"""Large values on their way to the store, and from there to a task."""

import json
from collections.abc import Callable
from dataclasses import replace

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.errors import Unavailable
from common.domain.result import success
from common.features.outputs.needed import NeededResults
from common.features.stage5.fields import LARGE_PARAMS, PARAM_FILES
from common.features.upgrades.agents import fields_lacking, fields_used
from common.features.upgrades.versions import FIELDS, RETURNS
from common.store.codec import PLACEMENT_FIELDS, decode_for_placement
from stage5_ops.agents.joined.client import Backoff
from stage5_ops.agents.joined.report import GatewayReport
from stage5_ops.agents.values.report import ValuesReport
from stage5_ops.automation.jobs.flows.delivery import delivery_fields
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import A, Call, Q
from tests.conftest import OwnRedis
from tests.stage5.agents.gateway.rig import Rig
from tests.stage5.history.archive.moving.world import HASH_LEAVES, World
from tests.stage5.history.artifacts.conftest import System, make_system
from tests.stage5.history.bundles.conftest import system

pytestmark = pytest.mark.long

__all__ = ["make_system", "system"]

LARGE = json.dumps(["报告" * 100_000], ensure_ascii=False)


class Sender:
    """The connection of an agent that runs the task `a`."""

    def __init__(self, redis: Redis) -> None:
        self.rig = Rig(redis)
        self.agent, self.calls = self.rig.agent("db1"), list[str]()
        self.attempt = self.agent.running("a", returns="json", retries=2)
        self.before: Callable[[str, int], object] = lambda _name, _size: None

    @property
    def backoff(self) -> Backoff:
        return Backoff(SystemClock())

    def call(self, call: Call[Q, A], request: Q, timeout: float = 0.0) -> A:
        self.before(call.name, len(request.encode()))
        self.calls.append(call.name)
        return call.answer.model_validate_json(json.dumps(self.agent.send(call.name, request.encode())))

    def report(self, value: str = LARGE) -> str:
        """Returns the stored value, or the error."""
        task = self.rig.task("a")
        end = FinishedAttempt(task, replace(success(), returned_json=value), LogChunk(task, 0, ""))
        ValuesReport(GatewayReport(self, self.agent.boot), self).finished([end])  # type: ignore[arg-type]
        result = self.rig.task("a").result
        assert result
        return result.returned_json or result.error


def test_an_upload_passes_a_strict_proxy_and_an_outage_and_can_be_repeated(redis: Redis) -> None:
    sender, outages = Sender(redis), [Unavailable("away")]

    def proxy(_name: str, size: int) -> None:
        if size > 200_000:
            raise Refused("TOO_LARGE", "413")
        if len(sender.calls) == 3 and outages:
            raise outages.pop()

    sender.before = proxy
    with pytest.raises(Unavailable):
        sender.report()
    assert (sender.report(), sender.calls.count("value/piece")) == (LARGE, 5 + 1)
    assert (sender.report(), redis.keys("value:*")) == (LARGE, [])
    (needed,) = NeededResults(redis, sender.rig.store.keys).by_id(["a"], "", "")
    assert (needed.returned_json, needed.large_value) == ("", True)


@pytest.mark.parametrize("lost", [True, False])
def test_a_lost_or_invalid_upload_fails_the_task_without_a_retry(redis: Redis, lost: bool) -> None:
    sender = Sender(redis)
    sender.before = lambda name, _: lost and name == "report" and redis.delete("value:a:1")
    assert "its value did not reach dts" in sender.report(LARGE if lost else LARGE[1:])
    assert sender.rig.task("a").status == "FAILED"


def test_only_the_agent_of_the_attempt_uploads_and_only_up_to_the_limit(redis: Redis) -> None:
    sender = Sender(redis)
    piece = sender.attempt | {"sha256": "0" * 64, "offset": 0, "dataBase64": "W10="}
    assert sender.rig.agent("web1").refused("value/piece", **piece, size=9).startswith("NOT_YOURS")
    for size, field in ((1, "size"), (2**22 + 1, "size"), (2, "sha256")):
        assert f"{field}:" in sender.agent.refused("value/piece", **piece, size=size)


def test_a_command_with_files_waits_for_an_agent_that_writes_them(redis: Redis) -> None:
    rig = Sender(redis).rig

    def lacking(**values: object) -> frozenset[str]:
        stored = {str(name): str(value) for name, value in redis.hgetall("task:a").items()}
        for name, value in delivery_fields(stored, values).items():
            redis.hset("task:a", name, value)
        brief = decode_for_placement("a", [str(value or "") for value in redis.hmget("task:a", PLACEMENT_FIELDS)])
        return fields_used(brief.spec) & fields_lacking({"fields": ",".join(FIELDS)})

    assert lacking(x=[1]) == {RETURNS, PARAM_FILES}
    assert lacking(x="a\0") == lacking(x=LARGE) == {RETURNS, PARAM_FILES, LARGE_PARAMS}
    assert (rig.task("a").spec.env, rig.task("a").spec.kwargs) == ({}, {"x": LARGE})
    assert lacking(x=True) == {RETURNS}
    assert (rig.task("a").spec.env, rig.task("a").spec.kwargs) == ({"PARAM_X": "true"}, {})


def test_the_archive_keeps_a_large_value_and_the_console_shortens_it(system: System) -> None:
    assert system.archive
    assert Sender(system.redis).report() == LARGE
    World(system.redis, system.store.keys, system.archive).settle(HASH_LEAVES)
    assert not system.redis.hexists("task:a", "returned")
    assert system.serve().result_of("a") == json.loads(LARGE)
    page = system.api.test_client().get("/tasks/a").text
    assert ("KiB: dts get --json" in page, len(page) < 100_000) == (True, True)


@pytest.mark.parametrize("full", [True, False])
def test_a_cancelled_attempt_loses_its_value_only_in_a_full_store(own_redis: OwnRedis, full: bool) -> None:
    redis = own_redis().client()
    sender = Sender(redis)
    redis.config_set("maxmemory", int(full))
    sender.rig.store.cancel(["a"], "ada")
    stored = sender.report()
    assert (stored == LARGE, "too full for its value" in stored) == (not full, full)
    assert (sender.rig.task("a").status, redis.keys("value:*")) == ("CANCELLED" if full else "SUCCESS", [])


def test_a_full_store_takes_a_value_only_while_it_would_hold_up_a_cancel(own_redis: OwnRedis) -> None:
    redis = own_redis().client()
    sender = Sender(redis)
    sender.agent.running("behind")
    sender.rig.agent("db2").running("elsewhere")
    redis.config_set("maxmemory", 1)
    sender.rig.store.cancel(["elsewhere"], "ada")
    with pytest.raises(Unavailable):
        sender.report()
    sender.rig.store.cancel(["behind"], "ada")
    assert sender.report() == LARGE


@pytest.mark.parametrize("joined", [True, False])
def test_a_cancelled_attempt_that_lost_output_to_a_full_store_is_no_success(own_redis: OwnRedis, joined: bool) -> None:
    redis = own_redis().client()
    sender = Sender(redis)
    redis.config_set("maxmemory", 1)
    sender.rig.store.cancel(["a"], "ada")
    if joined:
        assert sender.agent.write(sender.attempt, 0, "rows") == ("FULL", 0)
    else:
        sender.rig.store.log([LogChunk(sender.rig.task("a"), 0, "rows")], "db1")
    sender.report("1")
    assert (sender.rig.task("a").status, sender.rig.log("a")) == ("CANCELLED", b"")
