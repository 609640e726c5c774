"""The simulated Redis answers as the real one does: to the same commands, and in the model's test of the store."""

import json
from random import Random
from typing import Any

import pytest
from redis import Redis

from common.store.scripts import source
from dts_simulation.loop import EventLoop
from dts_simulation.redis.client import script_name
from dts_simulation.redis.server import SimulatedRedisServer
from dts_simulation.threads import now

pytestmark = pytest.mark.long

KEYS, NAMES = ("a", "b", "c"), ("x", "y", "z", "10")
RANKS, SCORES = ("0", "1", "-1", "-2", "5"), ("1", "2.5", "-3", "10")
LIMITS = ("-inf", "+inf", "(1", "2.5", "(2.5", "10")
COMMANDS: dict[str, tuple[Any, ...]] = {
    "HSET": (KEYS, NAMES, NAMES, NAMES, SCORES),
    "HDEL": (KEYS, NAMES, NAMES),
    "HGET": (KEYS, NAMES),
    "HMGET": (KEYS, NAMES, NAMES),
    "HLEN": (KEYS,),
    "HEXISTS": (KEYS, NAMES),
    "HINCRBY": (KEYS, ("n",), ("1", "-7")),
    "SADD": (KEYS, NAMES, NAMES),
    "SREM": (KEYS, NAMES),
    "SISMEMBER": (KEYS, NAMES),
    "LPUSH": (KEYS, NAMES, NAMES),
    "RPUSH": (KEYS, NAMES),
    "RPOP": (KEYS,),
    "RPOPLPUSH": (KEYS, KEYS),
    "LLEN": (KEYS,),
    "LINDEX": (KEYS, RANKS),
    "LRANGE": (KEYS, RANKS, RANKS),
    "ZREVRANGE": (KEYS, RANKS, RANKS),
    "LTRIM": (KEYS, RANKS, RANKS),
    "LREM": (KEYS, ("1", "2"), NAMES),
    "ZADD": (KEYS, SCORES, NAMES, SCORES, NAMES),
    "ZADD with an option": (KEYS, ("NX", "XX", "LT"), SCORES, NAMES),
    "ZREM": (KEYS, NAMES),
    "ZSCORE": (KEYS, NAMES),
    "ZRANK": (KEYS, NAMES),
    "ZMSCORE": (KEYS, NAMES, NAMES),
    "ZCARD": (KEYS,),
    "ZRANGE": (KEYS, RANKS, RANKS, ("WITHSCORES",)),
    "ZRANGEBYSCORE": (KEYS, LIMITS, LIMITS, ("LIMIT",), ("0", "1"), ("1", "2")),
    "ZREVRANGEBYSCORE": (KEYS, LIMITS, LIMITS, ("LIMIT",), ("0", "1"), ("1", "2")),
    "ZCOUNT": (KEYS, LIMITS, LIMITS),
    "ZPOPMIN": (KEYS, ("1", "2")),
    "ZREMRANGEBYSCORE": (KEYS, LIMITS, LIMITS),
    "GET": (KEYS,),
    "SET": (KEYS, NAMES),
    "INCR": (("count",),),
    "EXPIRE": (KEYS, ("1000",)),
    "APPEND": (KEYS, NAMES),
    "STRLEN": (KEYS,),
    "GETRANGE": (KEYS, RANKS, RANKS),
    "EXISTS": (KEYS,),
    "TYPE": (KEYS,),
    "PERSIST": (KEYS,),
    "DEL": (KEYS,),
}
SCRIPT = """
local answer = redis.pcall(unpack(ARGV))
if type(answer) == 'table' and answer.err then
  return { 'error' }
end
return { type(answer), answer }
"""


@pytest.fixture
def simulated() -> SimulatedRedisServer:
    now.loop = EventLoop(Random(1))
    return SimulatedRedisServer("redis")


def test_every_command_answers_a_script_as_in_redis(redis: Redis, simulated: SimulatedRedisServer) -> None:
    random = Random(7)
    for number in range(6000):
        name = random.choice(list(COMMANDS))
        words = [name.split()[0], *(random.choice(choice) for choice in COMMANDS[name])]
        if name == "DEL" and number % 4:
            continue
        asked = f"{number}: {' '.join(words)}"
        assert (asked, simulated.script(SCRIPT, [], words)) == (asked, redis.eval(SCRIPT, 0, *words))


def test_a_union_has_the_weighted_sums_as_in_redis(redis: Redis, simulated: SimulatedRedisServer) -> None:
    for command in (
        "ZADD a 1 x 2 y",
        "ZADD b 3 y 4 z",
        "ZUNIONSTORE a 3 a b c WEIGHTS 2 1 0",
        "ZRANGE a 0 -1 WITHSCORES",
    ):
        assert simulated.script(SCRIPT, [], command.split()) == redis.eval(SCRIPT, 0, *command.split())


@pytest.mark.parametrize("limit", [[], ["LIMIT", "0", "1"]])
def test_members_are_found_by_their_prefix_as_in_redis(
    redis: Redis, simulated: SimulatedRedisServer, limit: list[str]
) -> None:
    for words in (["ZADD", "a", "0", "x 1", "0", "x 2", "0", "xy 1"], ["ZRANGEBYLEX", "a", "[x ", "(x!", *limit]):
        assert simulated.script(SCRIPT, [], words) == redis.eval(SCRIPT, 0, *words)


def test_tables_are_written_as_json_like_in_redis(redis: Redis, simulated: SimulatedRedisServer) -> None:
    script = "return cjson.encode({ at = ARGV[1], more = { 1, true, { name = 'x/y' } }, none = {} })"
    real, ours = redis.eval(script, 0, "now"), simulated.script(script, [], ["now"])
    assert json.loads(ours) == json.loads(str(real))


@pytest.mark.parametrize(
    "name", ["submit", "assign", "start", "report", "requeue", "claim", "exchange", "report_and_start", "fire"]
)
def test_a_trace_names_the_scripts_that_change_tasks(name: str) -> None:
    assert script_name(source(name)) == name


def test_texts_are_written_as_json_like_in_redis(redis: Redis, simulated: SimulatedRedisServer) -> None:
    script = "return { cjson.encode(ARGV[1]), cjson.decode(ARGV[2]).boot }"
    args = ['a/b "c" \\ \n\t\x01\x7f ü', json.dumps({"n": [1, {"x": None}], "boot": "ü/\n"})]
    assert simulated.script(script, [], args) == redis.eval(script, 0, *args)
