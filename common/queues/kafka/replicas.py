"""The verdict on Kafka for status, doctor and the alerts. It needs no permission on the cluster.

Kafka is down if no broker answers, or if it can't store the reports of agents.
Any other loss of a broker only costs redundancy.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from kafka import KafkaAdminClient
from kafka.admin import ConfigResource
from kafka.errors import BrokerResponseError, KafkaError, RequestTimedOutError

from common.queues.kafka.client.connection_errors import NoBroker
from common.queues.kafka.client.internals import connection_errors, known_brokers

MIN_IN_SYNC_SETTING = "min.insync.replicas"


@dataclass(frozen=True, slots=True)
class Replicas:
    """A broker is missed only while it is assigned a partition of dts, so one that was removed properly is not."""

    brokers: int
    """How many brokers are live."""
    lost: Sequence[str]
    """The brokers that are fenced or don't answer, like `2 (kafka2:9092)`."""
    behind: Sequence[str]
    """The live brokers that have a replica which is not in sync."""
    unreplicated: Sequence[str]
    """The topics that have a partition with only one assigned replica."""
    takes_reports: bool
    """Whether enough replicas are in sync to store the reports of all agents."""
    refusal: str = ""
    """Why the topic for the reports is missing and can't be created; otherwise ''."""


def read_replicas(admin: KafkaAdminClient, names: Sequence[str], reports: str) -> Replicas:
    """Check the topics with these names, as far as they exist. `reports` is the topic for agents' reports.

    Raises KafkaError if no broker answers.
    """
    # This comes first, so that the other requests go to a broker that answers.
    live = _responding_brokers(admin)
    registered = {broker["broker_id"]: broker for broker in admin.describe_cluster()["brokers"]}
    topics = {topic["name"]: topic["partitions"] for topic in admin.describe_topics(names) if topic["partitions"]}
    minimum = _minimum_in_sync(admin, reports) if reports in topics else 1
    assigned: set[int] = set()
    behind: set[int] = set()
    unreplicated = set()
    for name, partitions in topics.items():
        for partition in partitions:
            replicas = set(partition["replica_nodes"])
            assigned |= replicas
            behind |= replicas.difference(partition["isr_nodes"])
            if len(replicas) == 1:
                unreplicated.add(name)
    return Replicas(
        brokers=len(live),
        lost=_names(assigned - live, registered),
        behind=_names(behind & live, registered),
        unreplicated=sorted(unreplicated),
        takes_reports=all(_is_writable(partition, live, minimum) for partition in topics.get(reports, ())),
    )


def _is_writable(partition: Mapping[str, Any], live: set[int], minimum: int) -> bool:
    # Kafka requires no more replicas than the partition has.
    needed = min(minimum, len(partition["replica_nodes"]))
    return len(live.intersection(partition["isr_nodes"])) >= needed


def _minimum_in_sync(admin: KafkaAdminClient, topic: str) -> int:
    """Returns 1 if our user may not read the topic's settings."""
    found = admin.describe_configs([ConfigResource("topic", topic, [MIN_IN_SYNC_SETTING])], config_filter="all")
    settings = found.get("topic", {}).get(topic, {})
    return int(settings[MIN_IN_SYNC_SETTING]["value"]) if MIN_IN_SYNC_SETTING in settings else 1


def _responding_brokers(admin: KafkaAdminClient) -> set[int]:
    """Ask each broker, because Kafka lists a dead one for some seconds, or for ever without a majority of controllers.

    Raises KafkaError if none answers.
    """
    responding = {broker for broker in known_brokers(admin) if is_responding(admin, broker)}
    if not responding:
        raise NoBroker(connection_errors(admin))
    return responding


def is_responding(admin: KafkaAdminClient, broker: int) -> bool:
    """Return whether the broker with this id answers. Blocks until the time limit of a request."""
    try:
        # Every user may send this request to a chosen broker, and the filter keeps the answer short.
        admin.list_groups([broker], states_filter=["Dead"])
    except KafkaError as error:
        return isinstance(error, BrokerResponseError) and not isinstance(error, RequestTimedOutError)
    return True


def _names(numbers: set[int], registered: Mapping[int, Mapping[str, Any]]) -> list[str]:
    """Before version 4, Kafka does not give the address of a fenced broker."""
    known = {number: f"{number} ({broker['host']}:{broker['port']})" for number, broker in registered.items()}
    return [known.get(number, str(number)) for number in sorted(numbers)]
