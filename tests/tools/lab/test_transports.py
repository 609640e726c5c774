"""`dts up` and `dts demo` choose the registry and the bus separately."""

import os
from pathlib import Path

import pytest
from click.testing import CliRunner

from common.domain.errors import BadSetting
from dts_tools.cli.api_settings import local_cluster_env
from dts_tools.cli.commands.cluster import up
from dts_tools.cli.commands.demo import demo
from dts_tools.lab.home import ClusterMember, Home, LocalClusterState
from dts_tools.lab.stages import stage


@pytest.mark.long
@pytest.mark.parametrize(
    ("profile", "registry", "bus", "servers", "options"),
    [
        ("embedded", None, None, set(), ""),
        ("embedded", "zookeeper", None, {"zookeeper"}, " --registry zookeeper"),
        ("embedded", "redis", "kafka", {"kafka"}, " --bus kafka"),
        ("real", None, None, {"zookeeper", "kafka"}, ""),
        ("real", "redis", None, {"kafka"}, " --registry redis"),
        ("real", None, "my:Queue", {"zookeeper"}, " --bus my:Queue"),
    ],
)
def test_only_the_chosen_servers_start_also_after_a_crash(
    profile: str, registry: str | None, bus: str | None, servers: set[str], options: str
) -> None:
    spec = stage("3").with_transports(registry, bus)
    members = [ClusterMember(member.name, member.role, []) for member in spec.started_with(profile)]
    state = LocalClusterState(3, "", profile, "", {"DTS_BUS": bus} if bus == "my:Queue" else {}, members)

    assert {member.role for member in members} == {"redis", "manager", "scheduler", "agent", *servers}
    assert state.up_command == f"dts up 3 -d --profile {profile}{options}"
    assert spec.package == "stage3_kafka"


@pytest.mark.long
@pytest.mark.parametrize(
    ("line", "error"),
    [
        ("up 2 --bus kafka", "stage 2 has no bus to choose; stage 3 adds it"),
        ("demo 1 --registry zookeeper", "stage 1 has no registry to choose; stage 2 adds it"),
        ("up 3 --registry zk", "write redis, zookeeper or MODULE:NAME, not 'zk'"),
        ("demo 3 --profile fake --bus kafka", "--profile fake starts no server"),
    ],
)
def test_an_impossible_choice_is_refused(line: str, error: str) -> None:
    name, *arguments = line.split()
    result = CliRunner().invoke({"up": up, "demo": demo}[name], arguments)
    assert result.exit_code
    assert error in f"{result.output}{result.exception}"


def test_no_command_loads_the_parts_of_another_users_cluster(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    home, variables = Home(tmp_path), {"DTS_BUS": "their:Queue"}
    home.claim(LocalClusterState(3, "", "embedded", "", variables), lambda: None)
    home.publish(variables)
    assert local_cluster_env(tmp_path) == home.read().environment == variables

    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)

    for read in (home.read, lambda: local_cluster_env(tmp_path)):
        with pytest.raises(BadSetting, match="belongs to another user"):
            read()
