"""Whole stages on the ZooKeeper and Kafka that all tests share, for tests that don't disturb these servers."""

import secrets
from collections.abc import Callable, Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import replace
from pathlib import Path

from common.lab.cluster.cluster import Cluster
from common.lab.stages import Sizes, stage
from common.store.keys import Keys
from common.transports.kafka.client import KafkaLink


def keys_of(cluster: Cluster) -> Keys:
    """Return the keys in the namespace of any cluster."""
    return Keys(cluster.environment.get("DTS_NAMESPACE", ""))


@contextmanager
def on_shared_servers(
    place_of: Callable[[str], str], home: Path, number: str, sizes: Sizes, env: Mapping[str, str], *, own: str = ""
) -> Iterator[Cluster]:
    """Run a stage in the real profile, with its own Redis, chroot and namespace. Its topics are deleted afterwards.

    `own` names one more server that is not shared, because the test hurts it.
    """
    spec, name = stage(number), f"stage-{secrets.token_hex(4)}"
    members, borrowed = spec.members(sizes), {"DTS_NAMESPACE": f"{name}-"}
    shared = {member.role for member in members if member.real} - {own}
    for role in shared:
        borrowed |= Cluster.at(Path(place_of(role))).environment
    if "zookeeper" in shared:
        borrowed["DTS_ZOOKEEPER"] += f"/{name}"
    rest = replace(spec, members=lambda _: [one for one in members if one.role not in shared], borrowed=borrowed)
    with Cluster.owned(home, rest, "real", env=env) as cluster:
        yield cluster
    if "DTS_KAFKA" in borrowed:
        with closing(KafkaLink(borrowed["DTS_KAFKA"], "test")) as link:
            link.remove([topic for topic in link.topics() if topic.startswith(name)])
