"""Connects a client to Kafka, also if one of the listed hosts is frozen. Internal."""

from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, as_completed, wait
from contextlib import ExitStack, closing
from typing import Any, TypeVar

from kafka.errors import KafkaTimeoutError
from kafka.net.compat import KafkaNetClient
from kafka.net.selector import NetworkSelector

from common.transports.kafka.internals import ConnectionManager

Client = TypeVar("Client")

HEAD_START = 1.0
"""For how many seconds only one host is tried."""


def bootstrap(client: Callable[..., Client], servers: Sequence[str], **options: Any) -> Client:
    """Create a client of this class with these options. Raises KafkaError.

    kafka-python skips a host that refuses connections, but spends its whole time limit on one that does not answer.
    So after HEAD_START seconds, all hosts are tried at once, and the first one that answers is used.
    """
    if len(servers) == 1:
        return _create(client, servers, options)
    pool = ThreadPoolExecutor(1 + len(servers), "Kafka bootstrap")
    usual = pool.submit(_create, client, servers, options)
    tries = {usual}
    wait(tries, HEAD_START)
    if not usual.done() or isinstance(usual.exception(), KafkaTimeoutError):
        tries |= {pool.submit(_create, client, [server], options) for server in servers}
    pool.shutdown(wait=False)
    first = next((done for done in as_completed(tries) if not done.exception()), usual)
    for other in tries - {first}:
        other.add_done_callback(_close)
    return first.result()


def _create(client: Callable[..., Client], servers: Sequence[str], options: Mapping[str, Any]) -> Client:
    """If a client can't connect, kafka-python (3.0.13) leaves its thread and sockets open. This closes them."""
    with ExitStack() as on_failure:

        def network(**config: Any) -> KafkaNetClient:
            selector = NetworkSelector(**config)
            manager = ConnectionManager(selector, **config)
            return on_failure.enter_context(closing(KafkaNetClient(selector, manager)))

        created = client(bootstrap_servers=list(servers), kafka_client=network, **options)
        on_failure.pop_all()
        return created


def _close(done: Future[Any]) -> None:
    if not done.exception():
        done.result().close()
