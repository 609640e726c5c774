"""Chooses the bus of a process from its settings. This is where Kafka replaces Redis lists, from stage 3 on."""

from collections.abc import Callable

from redis import Redis

from common.contracts import Bus
from common.domain.ids import IdGenerator
from common.settings import Settings
from common.store.keys import Keys


def create_bus(settings: Settings, client: Callable[..., Redis], ids: IdGenerator, name: str) -> Bus:
    """Return the bus of DTS_BUS, or the one at DTS_KAFKA, or otherwise the one with Redis lists.

    `client` creates a Redis client and takes the options of `connect`; `name` identifies this process. Does not
    block. Raises BadSetting if an address is invalid.
    """
    if settings.bus:
        from common.queues.custom import load_bus

        return load_bus(settings, client, ids)
    if settings.kafka:
        # Imported here, because loading the Kafka client takes time.
        from common.queues.kafka.access import kafka_access
        from common.queues.kafka.bus import KafkaBus
        from common.queues.kafka.client.connections import KafkaConnections

        link = KafkaConnections(settings.kafka, name, kafka_access(settings))
        return KafkaBus(link, settings.namespace, settings.session)
    from common.queues.redis.bus import RedisBus

    return RedisBus(client, Keys(settings.namespace), ids, settings.session)
