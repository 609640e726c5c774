"""NodeCheck: finds lost nodes of ZooKeeper and lost brokers of Kafka. Internal."""

from collections.abc import Iterator, Sequence
from contextlib import closing
from functools import partial, reduce
from typing import TYPE_CHECKING

from common.clock import Clock
from common.process.service import Service
from common.process.settings import Settings
from common.text.phrases import find_phrase, phrase
from stage4_api.manager.poller import Poller
from stage5_ops.base.problems import Problem
from stage5_ops.base.problems import ProblemKind as Kind
from stage5_ops.system.problems.finding.redundancy import lost_redundancy
from stage5_ops.system.problems.finding.survey import KAFKA_DOWN, Survey, listed, sentences

if TYPE_CHECKING:
    from common.messaging.kafka.replicas import Replicas
    from common.registries.zookeeper.nodes import Nodes

MIN_POLL_INTERVAL = 5.0
"""The fewest seconds between two rounds of requests."""
WAIT = 0.3
"""How many seconds a scan waits for a round. After that it uses the round before."""


class NodeCheck:
    """The caller must run the services in `pollers`. They ask the nodes, so that a frozen one can't block a scan."""

    def __init__(self, settings: Settings, clock: Clock) -> None:
        self._zookeeper: Poller[Nodes] | None = None
        self._kafka: Poller[Replicas] | None = None
        if settings.zookeeper and not settings.registry:
            self._zookeeper = Poller("zookeeper", partial(_read_nodes, settings), clock, MIN_POLL_INTERVAL, WAIT)
        if settings.kafka and not settings.bus:
            self._kafka = Poller("kafka", partial(_read_replicas, settings), clock, MIN_POLL_INTERVAL, WAIT)

    @property
    def pollers(self) -> Sequence[Service]:
        return [poller for poller in (self._zookeeper, self._kafka) if poller]

    def find(self, survey: Survey) -> Iterator[Problem]:
        """Run it after the check for servers that are down."""
        if self._zookeeper:
            yield from _of_zookeeper(survey, self._zookeeper.latest(MIN_POLL_INTERVAL)[0])
        if self._kafka:
            yield from _of_kafka(survey, self._kafka.latest(MIN_POLL_INTERVAL)[0])


def _of_zookeeper(survey: Survey, nodes: "Nodes | None") -> Iterator[Problem]:
    if nodes is None or (nodes.lost and not nodes.serving):
        # A missing answer is not a repair, and an outage has its own problem.
        yield from survey.earlier(Kind.REDUNDANCY_LOST, "ZooKeeper")
    elif nodes.lost:
        fact = phrase("found.nodes-away", "ZooKeeper nodes that don't answer: {}.", listed(nodes.lost))
        text = (
            "Check their machines and the network, and restart them. "
            "If one is gone for good, replace it in the ensemble and in DTS_ZOOKEEPER, and restart dts."
        )
        yield from lost_redundancy("ZooKeeper", [fact], [phrase("found.nodes-away-do", text)])


def _of_kafka(survey: Survey, replicas: "Replicas | None") -> Iterator[Problem]:
    if replicas is None:
        yield from survey.earlier(Kind.REDUNDANCY_LOST, "Kafka")
        for outage in survey.earlier(Kind.SERVER_DOWN, "Kafka"):
            if KAFKA_DOWN not in survey.found and find_phrase(outage.summary, "found.too-few-brokers"):
                yield outage
        return
    facts: list[str] = []
    if replicas.lost:
        facts.append(phrase("found.brokers-away", "Kafka brokers that don't answer: {}.", listed(replicas.lost)))
    if replicas.behind:
        text = "Kafka brokers whose replicas are not in sync: {}."
        facts.append(phrase("found.brokers-behind", text, listed(replicas.behind)))
    text = (
        "Check their machines, disks and the network, and restart those that don't answer. "
        "If one is gone for good, replace it, or move its partitions with kafka-reassign-partitions.sh."
    )
    advice = phrase("found.brokers-away-do", text)
    if replicas.takes_reports:
        yield from lost_redundancy("Kafka", facts, [advice])
        return
    effect = phrase("found.too-few-brokers", "Kafka has too few replicas in sync to store the reports of agents.")
    yield Problem(Kind.SERVER_DOWN, "Kafka", reduce(sentences, [effect, *facts]), advice, page="/system")
    # A second loss must not postpone the message about the first one.
    yield from survey.earlier(Kind.REDUNDANCY_LOST, "Kafka")


def _read_nodes(settings: Settings) -> "Nodes":
    # Imported here, because loading the clients takes time.
    from common.registries.zookeeper.nodes import read_nodes

    return read_nodes(settings)


def _read_replicas(settings: Settings) -> "Replicas":
    from common.messaging.kafka.access import kafka_access
    from common.messaging.kafka.bus import KafkaBus
    from common.transports.kafka.client import KafkaConnections

    # A new connection knows the brokers that have come back, and its wait for a frozen one delays no other service.
    link = KafkaConnections(settings.kafka, settings.manager, kafka_access(settings))
    with closing(KafkaBus(link, settings.namespace, settings.session)) as bus:
        return bus.replicas()
