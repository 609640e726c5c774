"""Settings of a server that can lose tasks: processes refuse them, and `dts doctor` names them."""

import logging
import traceback

import pytest
from redis import Redis, ResponseError

from common.clock import SystemClock
from common.domain.errors import BadSetting, Unavailable, Unready, UnsafeServer
from common.process.running import Signals, wait_for_redis
from common.redis_client.connect import check_server_safety, connect, redis_errors
from common.settings import Settings
from dts_tools.doctor.server import server_checks
from dts_tools.doctor.verdicts import CheckResult, Verdict
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.until import until
from tests.conftest import OwnRedis
from tests.support.secured import RULES
from tests.support.sentinels import on_both_servers
from tests.support.servers import REAL

DURABLE = ("--appendonly", "yes", "--appendfsync", "always")


def checked(client: Redis, name: str, durability: str = "durable") -> CheckResult:
    found = server_checks(client, Settings.load({}, durability=durability), SystemClock())
    return next(one for one in found if one.name == name)


@on_both_servers
def test_durable_refuses_each_setting_that_delays_the_write_to_disk(own_redis: OwnRedis) -> None:
    client = own_redis(*DURABLE).client()
    for name, wrong, right in (
        ("appendfsync", "no", "always"),
        ("appendfsync", "everysec", "always"),
        ("no-appendfsync-on-rewrite", "yes", "no"),
        ("appendonly", "no", "yes"),
    ):
        assert check_server_safety(client, "durable") == []
        assert checked(client, "persistence").verdict is Verdict.OK
        client.config_set(name, wrong)
        with pytest.raises(UnsafeServer, match=f"{name} {right}"):
            check_server_safety(client, "durable")
        assert checked(client, "persistence").verdict is Verdict.BAD
        assert check_server_safety(client, "fast") == []
        client.config_set(name, right)


@on_both_servers
def test_one_refusal_names_all_settings_and_the_doctor_announces_it(own_redis: OwnRedis) -> None:
    client = own_redis("--appendfsync", "everysec", "--no-appendfsync-on-rewrite", "yes").client()
    with pytest.raises(UnsafeServer, match="appendonly yes and appendfsync always and no-appendfsync-on-rewrite no"):
        check_server_safety(client, "durable")
    assert "`dts server` refuses this Redis" in checked(client, "persistence", "fast").seen
    client.config_set("appendonly", "yes")
    with pytest.raises(UnsafeServer, match="CONFIG SET appendfsync always no-appendfsync-on-rewrite no,"):
        check_server_safety(client, "durable")


@on_both_servers
@pytest.mark.parametrize(
    "hidden",
    [("--user", "default", "on", "nopass", *RULES.split()), ("--rename-command", "CONFIG", "")],
    ids=["no permission", "no command"],
)
def test_a_setting_that_can_not_be_checked_is_a_warning(
    own_redis: OwnRedis, hidden: tuple[str, ...], caplog: pytest.LogCaptureFixture
) -> None:
    server = own_redis("--appendonly", "yes", "--appendfsync", "no", *hidden)
    wait_for_redis(Settings.load({}, redis_url=server.url, durability="durable"), Signals(), logging.getLogger("test"))
    assert "appendfsync and no-appendfsync-on-rewrite can't be checked" in caplog.text
    for durability in ("durable", "fast"):
        found = checked(server.client(), "persistence", durability)
        assert (found.verdict, "can't be checked" in found.seen) == (Verdict.WARN, True)


@pytest.mark.parametrize("own_redis", [REAL], indirect=True)
@pytest.mark.parametrize(
    ("rules", "verdict"),
    [
        ("-@all", Verdict.BAD),
        ("-@sortedset", Verdict.BAD),
        ("resetkeys ~other:*", Verdict.BAD),
        ("-@dangerous", Verdict.OK),
        ("off", Verdict.OK),
    ],
)
def test_the_user_default_must_be_able_to_replay_the_changes(own_redis: OwnRedis, rules: str, verdict: Verdict) -> None:
    server = own_redis(*DURABLE, "--user", "dts", "on", ">secret", *RULES.split())
    server.client().execute_command("ACL", "SETUSER", "default", *rules.split())  # type: ignore[no-untyped-call]
    with connect(f"redis://dts:secret@{LOOPBACK}:{server.port}") as client:
        assert checked(client, "default user", "fast").verdict is verdict
        assert len(check_server_safety(client, "fast")) == (verdict is Verdict.BAD)


@pytest.mark.parametrize("own_redis", [REAL], indirect=True)
def test_a_user_default_that_can_not_be_checked_is_a_warning(own_redis: OwnRedis) -> None:
    server = own_redis(*DURABLE, "--user", "default", "on", "nopass", *RULES.split(), "-acl")
    found = checked(server.client(), "default user")
    assert (found.verdict, "+acl|dryrun" in found.advice) == (Verdict.WARN, True)


@on_both_servers
def test_replicas_that_are_missing_or_not_waited_for_are_reported(own_redis: OwnRedis) -> None:
    master = own_redis(*DURABLE)
    with connect(f"{master.url}?replicas=1") as waiting:
        assert checked(waiting, "replicas").verdict is Verdict.BAD
        replica = own_redis("--replicaof", f"{LOOPBACK} {master.port}")
        until(lambda: checked(waiting, "replicas").verdict is Verdict.OK, what="the replica to connect")
    with connect(f"{replica.url}?replicas=1") as at_the_replica:
        assert checked(at_the_replica, "replicas").verdict is Verdict.OK
    found = checked(master.client(), "replicas")
    assert (found.verdict, found.advice) == (Verdict.WARN, "set DTS_REDIS_REPLICAS=1")


def without(command: str) -> tuple[str, ...]:
    return ("--rename-command", command, "")


def hiding_its_policy(client: Redis) -> Redis:
    """No setting of a real server removes a field from INFO."""
    info = client.info()
    del info["maxmemory_policy"]
    client.set_response_callback("INFO", lambda *_, **__: info)
    return client


def test_a_hidden_eviction_policy_is_a_warning(own_redis: OwnRedis) -> None:
    client = hiding_its_policy(own_redis(*DURABLE, *without("CONFIG")).client())
    for durability in ("fast", "durable"):
        assert "hides its maxmemory-policy" in check_server_safety(client, durability)[0].problem
        assert checked(client, "eviction", durability).verdict is Verdict.WARN


def test_an_eviction_policy_that_only_config_shows_is_refused(own_redis: OwnRedis) -> None:
    client = hiding_its_policy(own_redis("--maxmemory-policy", "volatile-lru").client())
    with pytest.raises(UnsafeServer, match=r"volatile-lru.*parameter group"):
        check_server_safety(client, "fast")


def test_the_advice_can_be_followed_without_config_and_append_only_file(own_redis: OwnRedis) -> None:
    server = own_redis("--appendonly", "no", *without("CONFIG"))
    with pytest.raises(UnsafeServer, match="DTS_REDIS_REPLICAS=1 and DTS_DURABILITY=fast"):
        check_server_safety(server.client(), "durable")
    with connect(f"{server.url}?replicas=1") as client:
        assert check_server_safety(client, "fast") == []
        assert "frequent backups" in checked(client, "persistence", "fast").advice


def test_a_server_without_scripts_is_refused_with_the_need(own_redis: OwnRedis) -> None:
    client = own_redis(*without("EVAL")).client()
    with pytest.raises(UnsafeServer, match="needs Lua scripts that may compute"):
        check_server_safety(client, "fast")
    assert checked(client, "redis").verdict is Verdict.BAD


@pytest.mark.parametrize(
    "refusal",
    [
        "bad lua script for redis cluster, all the keys that the script uses should be passed using the KEYS array",
        "Error running script: @user_script:2: script tried accessing undeclared key, key: k",
    ],
)
def test_a_refusal_of_computed_keys_names_the_need(refusal: str) -> None:
    with pytest.raises(Unavailable, match="compute the names of their keys"), redis_errors():
        raise ResponseError(refusal)


@pytest.mark.parametrize(("command", "need"), [("HELLO", "RESP3"), ("SELECT", "database"), ("INFO", "dts needs")])
def test_a_missing_command_is_named_without_the_password(command: str, need: str, own_redis: OwnRedis) -> None:
    server = own_redis(*without(command), loaded=False)
    url = f"redis://default:hunter2@{LOOPBACK}:{server.port}/1"
    with connect(url) as client, pytest.raises((Unready, UnsafeServer), match=need) as raised:
        check_server_safety(client, "fast")
    assert command in str(raised.value)
    assert "hunter2" not in "".join(traceback.format_exception(raised.value))


@pytest.mark.parametrize("url", ["redis://127.0.0.1/0", "unix:///redis.sock", "redis+sentinel://127.0.0.1/main"])
@pytest.mark.parametrize(
    ("option", "advice"),
    [("protocol=2", "RESP3; remove the option protocol"), ("legacy_responses=1", "RESP3"), ("ssl=true", "rediss://")],
)
def test_an_unusable_option_is_refused_before_connecting(url: str, option: str, advice: str) -> None:
    with pytest.raises(BadSetting, match=advice):
        connect(f"{url}?{option}")
    connect(f"{url}?protocol=3&socket_timeout=9").close()
