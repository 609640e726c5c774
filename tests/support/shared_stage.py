"""Whole stages on the ZooKeeper and Kafka that all tests share, for tests that don't disturb these servers."""

import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

from common.queues.kafka.bus import DISPATCH_TOPIC, HEARTBEAT_TOPIC, LOG_TOPIC, STATUS_TOPIC
from common.queues.kafka.client.connections import KafkaConnections
from common.store.keys import Keys
from dts_tools.lab.cluster.cluster import Cluster
from dts_tools.lab.stages import RoleCounts, StageSpec, stage


def keys_of(cluster: Cluster) -> Keys:
    """Return the keys in the namespace of any cluster."""
    return Keys(cluster.environment.get("DTS_NAMESPACE", ""))


@contextmanager
def on_shared_servers(
    place_of: Callable[[str], str], home: Path, number: str, sizes: RoleCounts, env: Mapping[str, str], *, own: str = ""
) -> Iterator[Cluster]:
    """Run a stage in the real profile, with its own Redis, chroot and namespace. See `stage_on_shared_servers`."""
    with (
        stage_on_shared_servers(place_of, number, own=own) as spec,
        Cluster.owned(home, spec, "real", sizes=sizes, env=spec.with_own_user(env)) as cluster,
    ):
        yield cluster


@contextmanager
def stage_on_shared_servers(
    place_of: Callable[[str], str], number: str, *, own: str = "", plain: bool = False
) -> Iterator[StageSpec]:
    """Yield a stage that starts no ZooKeeper and Kafka. Its topics are deleted afterwards.

    `own` names one of them that is not shared, because the test hurts it. A `plain` stage has no namespace, so only one
    may run at a time: its test needs the fixture `plain_topics`.
    """
    spec, name = stage(number), f"stage-{secrets.token_hex(4)}"
    borrowed = {} if plain else {"DTS_NAMESPACE": f"{name}-"}
    shared = {member.role for member in spec.members(RoleCounts()) if member.real} - {own}
    for role in shared:
        borrowed |= Cluster.at(Path(place_of(role))).environment
    if "zookeeper" in shared:
        borrowed["DTS_ZOOKEEPER"] += f"/{name}"
    try:
        yield replace(
            spec,
            members=lambda sizes: [one for one in spec.members(sizes) if one.role not in shared],
            borrowed=borrowed,
        )
    finally:
        if "DTS_KAFKA" in borrowed:
            prefixes = (DISPATCH_TOPIC, STATUS_TOPIC, LOG_TOPIC, HEARTBEAT_TOPIC) if plain else name
            with closing(KafkaConnections(borrowed["DTS_KAFKA"], "test")) as link:
                link.remove([topic for topic in link.topics() if topic.startswith(prefixes)])
