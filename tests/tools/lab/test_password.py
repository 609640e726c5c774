"""The Redis of a cluster has a password, which other users of the machine can't find."""

import json
import os
import stat
import subprocess
from pathlib import Path

import pytest
from redis import Redis
from redis.exceptions import AuthenticationError

from common.redis_client.connect import connect
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.errors import UnusableHome
from dts_tools.lab.home import MARK, Home
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.processes import marked
from dts_tools.lab.stages import SERVERS_ONLY, stage
from tests.support.live_files import files_with
from tests.tools.lab.test_commands import run_dts


@pytest.mark.long
def test_redis_refuses_clients_without_the_password_also_after_a_restart(profile: str) -> None:
    with Cluster.temporary(SERVERS_ONLY, profile) as cluster:
        for _ in range(2):
            with Redis(LOOPBACK, cluster.member("redis").port) as stranger, pytest.raises(AuthenticationError):
                stranger.lpush("queue:tasks", '{"content": "id"}')
            with connect(cluster.redis_url) as redis:
                assert redis.llen("queue:tasks") == 0
            cluster.fault("kill", "redis")
            cluster.start("redis")


@pytest.mark.long
def test_each_cluster_has_its_own_password(embedded: str, monkeypatch: pytest.MonkeyPatch) -> None:
    with Cluster.temporary(SERVERS_ONLY, embedded) as one:
        monkeypatch.setenv("REDISCLI_AUTH", one.environment["REDISCLI_AUTH"])
        with Cluster.temporary(SERVERS_ONLY, embedded) as other:
            assert other.environment["REDISCLI_AUTH"] != one.environment["REDISCLI_AUTH"]


@pytest.mark.needs("redis-cli")
@pytest.mark.parametrize("server", ["-p $REDISCLI_PORT", "-u $DTS_REDIS_URL"])
def test_redis_cli_works_with_the_variables_of_dts_env(home: Path, embedded: str, server: str) -> None:
    with Cluster.owned(home, SERVERS_ONLY, embedded):
        script = f"{run_dts(home, 'env').stdout} redis-cli {server} PING"
        assert subprocess.run(["sh"], input=script, capture_output=True, text=True, check=True).stdout == "PONG\n"


@pytest.mark.needs("root")
@pytest.mark.long
def test_the_password_is_on_no_command_line_and_in_no_log_or_task(home: Path, embedded: str) -> None:
    with Cluster.owned(home, stage("5"), embedded) as cluster:
        password = cluster.environment["REDISCLI_AUTH"]
        lines = [Path(f"/proc/{process.pid}/cmdline").read_text() for process in marked(MARK, str(home))]
        assert len(lines) >= len(cluster.members())
        task = run_dts(home, "submit", "--wait", "env").stdout
        assert "TASK_ID=" in task
        printed = [run_dts(home, *args) for args in (("doctor",), ("look",), ("ps", "--json"), ("up", "5", "-d"))]
        logs = [cluster.log(member.name).read_text() for member in cluster.members()]
        texts = [*lines, task, *logs, *(done.stdout + done.stderr for done in printed)]
        assert [text for text in texts if password in text] == []
        holders = files_with(password, home)
        assert {path.name: stat.S_IMODE(path.stat().st_mode) for path in holders} == dict.fromkeys(
            ("state.json", "env", "redis.conf"), 0o600
        )


@pytest.mark.long
@pytest.mark.parametrize("from_an_older_version", [False, True])
def test_only_the_owner_can_open_the_folders(home: Path, embedded: str, from_an_older_version: bool) -> None:
    if from_an_older_version:
        Home(home).data.mkdir(0o755, parents=True)
    with Cluster.owned(home, SERVERS_ONLY, embedded):
        assert [stat.S_IMODE(folder.stat().st_mode) for folder in home.iterdir()] == [0o700, 0o700]


def test_folders_of_another_user_are_refused(home: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    Home(home).data.mkdir(parents=True)
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    with pytest.raises(UnusableHome, match="belongs to another user"):
        Cluster.up(home, SERVERS_ONLY)


@pytest.mark.long
def test_a_crashed_cluster_without_a_password_gets_one(home: Path, embedded: str) -> None:
    old = Cluster.up(home, SERVERS_ONLY, embedded)
    old.fault("kill", "redis")
    path = Home(home).run / "state.json"
    # Version 0.2.0 stored no password.
    path.write_text(json.dumps(json.loads(path.read_text()) | {"secrets": [], "environment": {}}))
    old.start("redis")
    with connect(old.redis_url) as redis:
        assert "@" not in old.redis_url
        redis.set("kept", "yes")
    old.fault("kill", "redis")
    with Cluster.owned(home, SERVERS_ONLY, embedded) as new, connect(new.redis_url) as redis:
        assert redis.config_get("requirepass") == {"requirepass": new.environment["REDISCLI_AUTH"]}
        assert redis.get("kept") == "yes"
