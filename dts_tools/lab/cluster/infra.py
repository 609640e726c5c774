"""The servers of `dts infra up`: Redis, ZooKeeper and Kafka, and optional ones, without a stage."""

from collections.abc import Collection
from pathlib import Path

from dts_tools.lab.home import Home
from dts_tools.lab.stages import MemberSpec, StageSpec

ROLES = ("redis", "zookeeper", "kafka")
"""The servers that are started unless others are asked for."""
TITLES = {
    "redis": "Redis",
    "zookeeper": "ZooKeeper",
    "kafka": "Kafka",
    "postgres": "PostgreSQL",
    "s3": "S3",
    "keycloak": "Keycloak",
}
"""All servers, in the order in which they are started and shown."""


def servers(only: Collection[str] = ROLES, zookeepers: int = 1) -> StageSpec:
    """Return a stage that has only these servers. Several ZooKeepers form one ensemble: zookeeper-1 and so on."""
    names = {role: [role] for role in TITLES}
    if zookeepers > 1:
        names["zookeeper"] = [f"zookeeper-{number}" for number in range(1, zookeepers + 1)]
    roles = [role for role in TITLES if role in only]
    members = [MemberSpec(name, role) for role in roles for name in names[role]]
    return StageSpec(0, ", ".join(TITLES[role] for role in roles), lambda _: members)


def infra_home(home: Path) -> Path:
    """Return the directory for their state. It is below `home`, so that a stage can run in the same home."""
    return Home(home).path / "infra"
