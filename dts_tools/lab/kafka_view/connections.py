"""Connections to Kafka that create no topic and send no message."""

from collections.abc import Sequence

from common.queues.kafka.client.bootstrap import bootstrap
from common.queues.kafka.client.connections import KafkaConnections, Topic
from common.queues.kafka.client.errors import kafka_errors
from common.queues.kafka.client.internals import Consumer


class ReadOnlyConnections(KafkaConnections):
    """Lets an observer use the readers of the bus, without the repairs that they make on the way."""

    def ensure_topics(self, topics: Sequence[Topic]) -> None:
        """Do nothing. A queue would create its topic, or correct its settings."""

    def send(self, messages: Sequence[object]) -> None:
        """Do nothing. The reader of dead letters would migrate the data of earlier versions."""

    def sampler(self) -> Consumer:
        """Create a consumer without a group, for a few messages at a time. The caller closes it. Raises Unavailable."""
        with kafka_errors():
            return bootstrap(
                Consumer,
                self._servers,
                client_id=self._name,
                enable_auto_commit=False,
                allow_auto_create_topics=False,
                metrics_enabled=False,
                # A request that waits at the end of one partition would delay those for the others.
                fetch_max_wait_ms=10,
                max_partition_fetch_bytes=65_536,
                **self._options,
            )
