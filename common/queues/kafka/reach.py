"""Checks whether this process reaches the brokers of Kafka."""

from common.domain.errors import Unavailable
from common.queues.kafka.client.connections import KafkaConnections
from common.queues.kafka.replicas import is_responding


def ask_each_broker(connections: KafkaConnections) -> None:
    """Raise Unavailable unless every broker answers that Kafka counts as live."""
    with connections.admin() as admin:
        live = [broker for broker in admin.describe_cluster()["brokers"] if not broker.get("is_fenced")]
        for broker in live:
            if not is_responding(admin, broker["broker_id"]):
                raise Unavailable(f"the broker {broker['host']}:{broker['port']} does not answer")
