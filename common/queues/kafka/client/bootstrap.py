"""Connects a client to Kafka, also if one of the listed hosts is frozen."""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, as_completed, wait
from contextlib import ExitStack, closing
from functools import partial
from typing import Any

from kafka.errors import KafkaTimeoutError

from common.queues.kafka.client.connection_errors import NoBroker
from common.queues.kafka.client.internals import Client, ConnectionManager, Network

HEAD_START = 1.0
"""For how many seconds only one host is tried."""


def bootstrap[C: Client](client_class: type[C], servers: Sequence[str], **options: Any) -> C:
    """Create a client of this class with these options. Raises KafkaError, and NoBroker if no connection works."""
    managers: list[ConnectionManager] = []
    create = partial(_create, client_class, options=options, managers=managers)
    try:
        return _first_to_connect(create, servers)
    except KafkaTimeoutError as error:
        errors = {address: cause for manager in managers for address, cause in manager.errors.items()}
        raise NoBroker(errors or dict.fromkeys(servers, error)) from error


def _first_to_connect[C: Client](create: Callable[[Sequence[str]], C], servers: Sequence[str]) -> C:
    """Return the first client that connects.

    kafka-python skips a host that refuses connections, but spends its whole time limit on one that does not answer.
    So after HEAD_START seconds, all hosts are tried at once, and the first one that answers is used.
    """
    if len(servers) == 1:
        return create(servers)
    pool = ThreadPoolExecutor(1 + len(servers), "Kafka bootstrap")
    usual = pool.submit(create, servers)
    tries = {usual}
    wait(tries, HEAD_START)
    if not usual.done() or isinstance(usual.exception(), KafkaTimeoutError):
        tries |= {pool.submit(create, [server]) for server in servers}
    pool.shutdown(wait=False)
    first = next((done for done in as_completed(tries) if not done.exception()), usual)
    for other in tries - {first}:
        other.add_done_callback(_close)
    return first.result()


def _create[C: Client](
    client_class: type[C], servers: Sequence[str], options: Mapping[str, Any], managers: list[ConnectionManager]
) -> C:
    """Create a client, and add its connections to `managers`.

    If a client can't connect, kafka-python (3.0.13) leaves its thread and sockets open. This closes them.
    """
    networks: list[Network] = []
    with ExitStack() as on_failure:

        def create_network(**config: Any) -> Network:
            network = on_failure.enter_context(closing(client_class.network_class(**config)))
            networks.append(network)
            managers.append(network.manager)
            return network

        client = client_class(bootstrap_servers=list(servers), kafka_client=create_network, **options)
        [client.network] = networks
        on_failure.pop_all()
        return client


def _close(done: Future[Any]) -> None:
    if not done.exception():
        done.result().close()
