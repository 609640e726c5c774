"""Checks that nobody else uses our ZooKeeper path or Kafka topics, and that no topic or replica is missing."""

from collections.abc import Iterator, Mapping
from contextlib import closing, suppress

from common.contracts import Registry
from common.domain.errors import Unavailable
from common.process.settings import Settings
from common.startup.neighbours import NeighbourCheck
from common.store.tasks import TaskStore
from dts_tools.doctor.verdicts import CheckResult, bad, ok, warn

TOPICS = "topics"
NAMED = 5
"""How many topics a warning lists."""


def broker_checks(settings: Settings, store: TaskStore, registry: Registry) -> Iterator[CheckResult]:
    """Yield a check of the topics if Kafka is used, and one for each server with another installation."""
    if settings.bus or not settings.kafka:
        yield from _neighbours(NeighbourCheck(settings, store, registry, None), registry)
        return
    # Imported here, because loading the Kafka client takes time.
    from common.messaging.kafka.access import kafka_access
    from common.messaging.kafka.bus import KafkaBus
    from common.transports.kafka.client import KafkaConnections

    link = KafkaConnections(settings.kafka, "doctor", kafka_access(settings))
    with closing(KafkaBus(link, settings.namespace, settings.session)) as bus:
        try:
            yield _missing(link.uncreatable(bus.needed_topics())) or _replicas(bus.unreplicated(), link.brokers())
        except Unavailable as error:
            yield warn(TOPICS, f"not checked: {error}", "check DTS_KAFKA and the settings of its login")
        yield from _neighbours(NeighbourCheck(settings, store, registry, bus), registry)


def _missing(commands: Mapping[str, str]) -> CheckResult | None:
    from common.messaging.kafka.queue import DEAD

    if not commands:
        return None
    seen = f"missing, and Kafka's user may not create them: {', '.join(commands)}"
    advice = f"grant Create, or Read and Write if they exist. Or run {'; '.join(commands.values())}"
    if all(name.endswith(DEAD) for name in commands):
        return warn(TOPICS, f"{seen}; one invalid message would hold back all later ones", advice)
    return bad(TOPICS, seen, advice)


def _replicas(unreplicated: list[str], brokers: int) -> CheckResult:
    if brokers == 1:
        return ok(TOPICS, "Kafka has one broker, so no replicas are expected")
    if not unreplicated:
        return ok(TOPICS, f"Kafka has {brokers} brokers, and no topic of dts has only one copy")
    names = ", ".join(unreplicated[:NAMED])
    if len(unreplicated) > NAMED:
        names += f" and {len(unreplicated) - NAMED} more"
    return warn(
        TOPICS,
        f"Kafka has {brokers} brokers, but only one copy of {names}; work stops while its broker is down",
        "add replicas with kafka-reassign-partitions.sh, and raise default.replication.factor for new topics",
    )


def _neighbours(check: NeighbourCheck, registry: Registry) -> Iterator[CheckResult]:
    # Other checks report a server that is unavailable.
    with suppress(Unavailable):
        for found in check.find():
            leader = registry.leader("scheduler")
            leads = leader and found.has_scheduler(leader[0])
            verdict = bad if leads or not found.beside_ours else warn
            yield verdict("installations", found.finding, f"ignore this if they have just stopped. {found.advice}")
