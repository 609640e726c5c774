"""A picture contains the data in Redis. Taking it changes nothing."""

import json

from redis import Redis

from common.store.keys import Keys
from common.store.leases import Leases
from dts_tools.demo.engine.in_process import InProcessWorld
from dts_tools.demo.engine.names import ScenarioNames, client_command
from dts_tools.demo.engine.observer import Observer
from dts_tools.demo.engine.worlds import AttachedWorld
from dts_tools.demo.probes.bus import queue_length
from dts_tools.demo.probes.tasks import fields
from tests.support.store_invariants import snapshot


def test_looking_changes_nothing(redis: Redis, keys: Keys) -> None:
    _populate(redis, keys)
    before = snapshot(redis)
    picture = _observer(redis, keys).look()
    assert picture.leases["agent-1"].fields["slots"] == "2"
    assert snapshot(redis) == before


def test_queues_show_their_next_elements_first(redis: Redis, keys: Keys) -> None:
    redis.lpush(keys.tasks_queue, "first", "second")
    redis.lpush(keys.dead_letters(keys.tasks_queue), "old", "new")
    queues = _observer(redis, keys).look().queues
    assert queues[keys.tasks_queue].head == ["first", "second"]
    assert queues[keys.tasks_queue].length == 2
    assert queues[keys.dead_letters(keys.tasks_queue)].head == ["new", "old"]


def test_agents_are_found_without_being_named(redis: Redis) -> None:
    keys = Keys("{here}:")
    Leases(redis, keys).take("lonely", "boot-1", 15, {"slots": 1})
    observer = _observer(redis, keys)
    leases = observer.look().leases
    assert observer.went_round
    assert leases["lonely"].fields["boot"] == "boot-1"
    assert 0 < leases["lonely"].left <= 15


def test_tasks_in_another_namespace_are_ignored(redis: Redis) -> None:
    _populate(redis, Keys("{there}:"))
    picture = _observer(redis, Keys("{here}:")).look()
    assert not picture.leases
    assert not any(queue.length for queue in picture.queues.values())


def test_an_outage_is_part_of_the_picture(inside: InProcessWorld) -> None:
    inside.fault("stop", "redis")
    picture = Observer(inside, ScenarioNames(Keys())).look()
    assert picture.away
    assert [member.state for member in picture.members] == ["stopped", "running"]


def test_commands_contain_the_namespace_and_the_task_ids_of_the_run() -> None:
    names = ScenarioNames(Keys("{s1}:"), "redis://127.0.0.1:7000/0", prefix="verify-")
    assert fields("hello", status="SUCCESS").ask(names) == "redis-cli -p 7000 HMGET '{s1}:task:verify-hello' status"
    assert queue_length(lambda keys: keys.tasks_queue, 0).ask(names) == "redis-cli -p 7000 LLEN '{s1}:queue:tasks'"
    assert names.ids == ["verify-hello"]


def test_commands_never_contain_a_password() -> None:
    assert client_command("redis://:secret@127.0.0.1:7000/0") == 'redis-cli -u "$DTS_REDIS_URL"'
    assert client_command("redis://127.0.0.1:6379/0") == "redis-cli"
    assert client_command("redis://127.0.0.1:7000/3") == 'redis-cli -u "$DTS_REDIS_URL"'
    assert client_command("rediss://10.0.0.7/0") == 'redis-cli -u "$DTS_REDIS_URL"'
    assert client_command("unix:///run/redis.sock") == 'redis-cli -u "$DTS_REDIS_URL"'


def _populate(redis: Redis, keys: Keys) -> None:
    Leases(redis, keys).take("agent-1", "boot-1", 15, {"slots": 2})
    redis.lpush(keys.tasks_queue, json.dumps({"content": "echo hi"}))


def _observer(redis: Redis, keys: Keys) -> Observer:
    return Observer(AttachedWorld(redis, ""), ScenarioNames(keys))
