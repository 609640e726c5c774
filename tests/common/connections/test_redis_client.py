"""Clients of Redis: errors say whether a command was carried out, and unsuitable servers are refused."""

import threading
from collections.abc import Callable
from contextlib import suppress

import pytest
from redis import Redis, exceptions
from redis._parsers.base import BaseParser

from common.domain.errors import BadSetting, CorruptTask, Unanswered, Unavailable, Unready, UnsafeServer
from common.redis_client.connect import check_server_safety, connect, redis_errors
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.support.lossy_proxy import lossy_proxy
from tests.support.sentinels import on_both_servers
from tests.support.servers import REAL, RedisServer


def send_command(client: Redis) -> object:
    with redis_errors():
        return client.incr("asked")


def certainly_not(error: Unavailable) -> bool:
    return not error.may_have_happened


@pytest.mark.parametrize(
    "url",
    [
        *("", "localhost:6379", "http://:hidden@h", "redis://:hidden@h:port", "redis://[::1"),
        *(f"redis+sentinel://:hidden@{rest}" for rest in ("h:1", "h:1/s/x", "h:port/s", ",h/s")),
        "redis://:hidden@h/0?replicas=many",
    ],
)
def test_an_invalid_url_is_refused_without_showing_its_password(url: str) -> None:
    with pytest.raises(BadSetting, match="not a Redis url") as raised:
        connect(url)
    assert "hidden" not in str(raised.value)


def test_any_bytes_are_returned_unchanged(redis: Redis) -> None:
    body = bytes(range(256))
    redis.lpush("bytes", body)
    assert str(redis.lindex("bytes", 0)).encode(errors="surrogateescape") == body


def test_an_unavailable_server_has_done_nothing(own_redis: OwnRedis) -> None:
    server = own_redis()
    client, fresh = server.client(), server.client()
    send_command(client)
    server.stop()
    with pytest.raises(Unavailable) as raised:
        send_command(fresh)
    assert certainly_not(raised.value)
    assert "is unavailable" in str(raised.value)


def test_a_client_reconnects(own_redis: OwnRedis) -> None:
    server = own_redis()
    client = server.client()
    send_command(client)
    server.kill()
    with pytest.raises(Unavailable):
        send_command(client)
    server.start()
    assert send_command(client) == 1


def test_a_normal_client_repeats_and_a_blocking_one_reports_a_lost_answer(own_redis: OwnRedis) -> None:
    server = own_redis()
    with lossy_proxy(server) as way:
        way.lose_the_answer_to(b"INCR")
        assert send_command(way.client()) == 2
        way.lose_the_answer_to(b"INCR")
        with pytest.raises(Unanswered) as raised:
            send_command(way.client(blocking=True))
        assert raised.value.may_have_happened
        assert server.client().get("asked") == "3"


def test_a_lost_answer_is_ambiguous_even_if_the_repetition_was_never_sent(own_redis: OwnRedis) -> None:
    server = own_redis()
    with lossy_proxy(server) as way:
        client = way.client()
        send_command(client)
        way.lose_the_answer_to(b"INCR", and_close=True)
        with pytest.raises(Unanswered):
            send_command(client)
    assert server.client().get("asked") == "2"


def test_a_frozen_server_causes_a_timeout(own_redis: OwnRedis) -> None:
    server = own_redis()
    client = server.client(repeats=0, answer_within=0.1)

    def connected() -> bool:
        # A server that runs can miss such a short time limit, too.
        with suppress(exceptions.TimeoutError):
            return bool(client.incr("connected"))
        return False

    until(connected)
    server.freeze()
    with pytest.raises(Unanswered):
        send_command(client)
    server.thaw()
    until(
        lambda: server.client().get("asked") == "1",
        what="the server to process the requests that came while it was frozen",
    )


def out_of_memory(client: Redis) -> None:
    client.config_set("maxmemory", 1)


def replica_of_nobody(client: Redis) -> None:
    client.replicaof("127.0.0.1", 1)


def locked(client: Redis) -> None:
    client.config_set("requirepass", "secret")


@pytest.mark.parametrize("spoil", [out_of_memory, replica_of_nobody, locked])
def test_a_server_that_refuses_a_command_has_done_nothing(spoil: Callable[[Redis], None], own_redis: OwnRedis) -> None:
    server = own_redis()
    spoil(server.client())
    with pytest.raises(Unavailable) as raised:
        send_command(server.client())
    assert certainly_not(raised.value)
    assert "refuses it now" in str(raised.value)


def test_a_server_that_is_busy_with_a_script_has_done_nothing(own_redis: OwnRedis) -> None:
    server = own_redis("--lua-time-limit", "10")
    endless = threading.Thread(target=run_until_killed, args=(server.client(blocking=True, answer_within=60),))
    endless.start()

    def refused() -> bool:
        try:
            send_command(server.client())
        except Unanswered:
            return False
        except Unavailable as error:
            return "BUSY" in str(error)
        return False

    until(refused, what="the server to answer that it is busy")
    server.client().script_kill()
    endless.join()


def run_until_killed(client: Redis) -> None:
    with pytest.raises(exceptions.ResponseError, match="killed"):
        client.eval("while true do end", 0)


@pytest.mark.parametrize(
    ("error", "meant"),
    [
        (exceptions.BusyLoadingError("Redis is loading the dataset in memory"), Unready),
        (exceptions.ResponseError("MISCONF Redis is configured to save RDB snapshots"), Unready),
        (exceptions.ResponseError("NOREPLICAS Not enough good replicas to write."), Unready),
        (exceptions.ConnectionError("max number of clients reached"), Unready),
        (exceptions.MaxConnectionsError("Too many connections"), Unready),
        (exceptions.TimeoutError("Timeout connecting to server"), Unavailable),
        (exceptions.ConnectionError("Error -2 connecting to nowhere:6379. Name or service not known."), Unavailable),
        (exceptions.TimeoutError("Timeout reading from 127.0.0.1:6379"), Unanswered),
        (exceptions.ConnectionError("Connection closed by server."), Unanswered),
        (ConnectionResetError(104, "Connection reset by peer"), Unanswered),
        (exceptions.ResponseError("ERR unknown command"), exceptions.ResponseError),
    ],
    ids=str,
)
def test_errors_are_translated_by_their_meaning(error: Exception, meant: type[Exception]) -> None:
    with pytest.raises(meant) as raised, redis_errors():
        raise error
    assert type(raised.value) is meant


def test_a_key_of_another_type_is_reported_as_corrupt(redis: Redis) -> None:
    redis.set("text", "value")
    with pytest.raises(CorruptTask), redis_errors():
        redis.hgetall("text")
    pipe = redis.pipeline(transaction=False)
    pipe.hgetall("text")
    with pytest.raises(CorruptTask), redis_errors():
        pipe.execute()
    with pytest.raises(CorruptTask), redis_errors():
        redis.eval("return redis.call('HGETALL', KEYS[1])", 1, "text")


@pytest.mark.parametrize("redis_at", ["embedded", REAL], indirect=True)
def test_a_server_without_eviction_is_accepted(redis_at: RedisServer) -> None:
    check_server_safety(redis_at.client(), "fast")


@pytest.mark.parametrize("policy", ["allkeys-lru", "volatile-ttl"])
def test_a_server_with_eviction_is_refused(policy: str, own_redis: OwnRedis) -> None:
    with pytest.raises(UnsafeServer, match=f"maxmemory-policy is {policy}.*CONFIG SET"):
        check_server_safety(own_redis("--maxmemory-policy", policy).client(), "fast")


def test_an_unavailable_server_does_not_count_as_unsuitable(own_redis: OwnRedis) -> None:
    server = own_redis()
    server.stop()
    with pytest.raises(Unavailable):
        check_server_safety(server.client(), "fast")


@pytest.mark.parametrize(
    ("code", "cause"),
    [
        ("BUSY Redis is busy running a script. You can only call SCRIPT KILL", "it is running a long script"),
        ("CLUSTERDOWN Hash slot not served", "its cluster is incomplete"),
        ("CROSSSLOT Keys in request don't hash to the same slot", "must be in one hash slot"),
        ("DENIED Redis is running in protected mode", "set a password there"),
        ("ERR max number of clients reached", "too many clients"),
        ("ERR max number of clients + cluster connections reached", "too many clients"),
        ("EXECABORT Transaction discarded because of previous errors.", "did none of it"),
        ("LOADING Redis is loading the dataset in memory", "still loading"),
        ("MASTERDOWN Link with MASTER is down and replica-serve-stale-data is set to 'no'.", "lost its primary"),
        ("MISCONF Redis is configured to save RDB snapshots, but it's unable to", "can't write to its disk"),
        ("MOVED 3999 127.0.0.1:6381", "another node has these keys"),
        ("NOAUTH Authentication required.", "it requires a password"),
        ("NOPERM this user has no permissions to run the 'scan' command", "the user lacks a permission"),
        ("NOPROTO unsupported protocol version", "Redis 7 or newer"),
        ("NOREPLICAS Not enough good replicas to write.", "min-replicas-to-write"),
        ("OOM command not allowed when used memory > 'maxmemory'.", "its memory is full"),
        ("READONLY You can't write against a read only replica.", "use the address of its primary"),
        ("TRYAGAIN Multiple keys request during rehashing of slot", "ends by itself"),
        ("UNBLOCKED force unblock from blocking operation, instance state changed (master -> replica?)", "a replica"),
        ("WRONGPASS invalid username-password pair or user is disabled.", "wrong user or password"),
        (
            "ERR Error running script (call to f_6b): @user_script:7: -READONLY You can't write",
            "use the address of its primary",
        ),
    ],
    ids=lambda text: text.split()[0],
)
def test_each_refusal_of_a_server_has_its_cause_and_advice(code: str, cause: str) -> None:
    for error in (BaseParser.parse_error(code), in_a_pipeline(BaseParser.parse_error(code))):
        with pytest.raises(Unready, match=cause) as raised, redis_errors():
            raise error
        assert type(raised.value) is Unready


def in_a_pipeline(error: Exception) -> Exception:
    error.args = (f"Command # 1 (LPUSH list OOM) of pipeline caused error: {error.args[0]}",)
    return error


def test_text_in_a_command_is_not_mistaken_for_a_refusal() -> None:
    error = exceptions.ResponseError("Command # 1 (SET k OOM) of pipeline caused error: unknown command 'SETT', 'OOM '")
    with pytest.raises(exceptions.ResponseError), redis_errors():
        raise error


@on_both_servers
def test_a_planned_failover_ends_a_blocking_wait_and_the_client_finds_the_new_master(own_redis: OwnRedis) -> None:
    old, new = own_redis(), own_redis()
    with lossy_proxy(old) as address:
        client, blocked = address.client(), address.client(blocking=True, answer_within=60)
        send_command(client)
        waiting = threading.Thread(target=ask_for_an_element, args=(blocked,))
        waiting.start()
        until(lambda: old.client().info("clients")["blocked_clients"], what="the client to wait")
        old.client().replicaof("127.0.0.1", new.port)
        waiting.join()
        with pytest.raises(Unready, match="it is a replica"):
            send_command(client)
        address.lead_to(new.port)
        assert send_command(client) == 1


def ask_for_an_element(client: Redis) -> None:
    with pytest.raises(Unready, match="it has just become a replica"), redis_errors():
        client.brpop(["nothing"], 30)


@pytest.mark.parametrize(
    ("words", "way_out"),
    [
        ("Error while reading from h:1 : (1, '[SSL: TLSV13_ALERT_CERTIFICATE_REQUIRED] tlsv13')", "DTS_REDIS_KEY"),
        ("Error 1 connecting to h:1. [SSL: CERTIFICATE_VERIFY_FAILED] self-signed certificate", "set DTS_REDIS_CA"),
        ("Error 1 connecting to h:1. [SSL: CERTIFICATE_VERIFY_FAILED] Hostname mismatch", "one of them"),
        ("Error 1 connecting to h:1. [SSL: WRONG_VERSION_NUMBER] wrong version number", "instead of rediss"),
    ],
)
def test_a_failed_tls_connection_names_the_setting_to_correct(words: str, way_out: str) -> None:
    with pytest.raises(Unready, match=way_out), redis_errors():
        raise exceptions.ConnectionError(words)
