"""The connections and the three clients of kafka-python, with what dts changes in them.

No other file uses private parts of that library. tests/house/test_private_parts.py lists them.
"""

import random
import threading
import time
from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from kafka import KafkaAdminClient, KafkaConsumer, KafkaProducer
from kafka.errors import KafkaConnectionError, KafkaError, KafkaTimeoutError, UnknownTopicOrPartitionError
from kafka.net.compat import KafkaNetClient
from kafka.net.manager import KafkaConnectionManager
from kafka.net.selector import NetworkSelector

MIN_GROUP_WAIT_MS = 50
"""The least time to wait for a reply of the consumer group."""
MAX_RECONNECT_DELAY_MS = 100
"""The longest pause of a producer that waits to connect again."""
Receive = Callable[[], tuple[bytes, Exception | None]]
"""Reads all that a socket has. Returns the data, and the error that has ended the connection, if any."""


class ConnectionManager(KafkaConnectionManager):  # type: ignore[misc]  # kafka-python has no types
    """The connections of one client, which gives up a silent broker."""

    def __init__(self, net: Any, **config: Any) -> None:
        super().__init__(net, **config)
        self._event_loop = net
        self._failed_at: dict[int | str, float] = {}
        """When the last connection to each broker failed, unless a later one has worked."""
        self.errors: dict[str, Exception] = {}
        """Why the last failed connection to each host:port failed. kafka-python (3.0.13) only logs that."""

    def least_loaded_node(self) -> Any:
        """Return a broker for a request that any of them can answer, or None.

        kafka-python (3.0.13) prefers one without open requests. For a consumer that is always the silent one, because
        it waits for messages at the others. So it would never learn which broker has taken over.
        """
        chosen = super().least_loaded_node()
        if chosen not in self._failed_at:
            return chosen
        nodes = [broker.node_id for broker in self.cluster.brokers() if not self.connection_delay(broker.node_id)]
        random.shuffle(nodes)
        return min(nodes, key=lambda node: self._failed_at.get(node, 0.0), default=None)

    async def _connect(self, node: Any, conn: Any, **options: Any) -> None:
        def close_if_still_connecting() -> None:
            if conn.initializing:
                conn.close(KafkaConnectionError(f"{node.host}:{node.port} does not answer"))

        def note_failure(error: Exception) -> None:
            now = time.monotonic()
            self._failed_at[node.node_id] = now
            address = f"{node.host}:{node.port}"
            # The last try of a bootstrap may only have run out of time, which must not hide the error before it.
            is_cut_short = self.closed or now >= options["timeout_at"]
            if not is_cut_short or address not in self.errors:
                self.errors = {**self.errors, address: error}

        conn.init_future.add_callback(lambda _: self._failed_at.pop(node.node_id, None))
        conn.close_future.add_errback(note_failure)
        # kafka-python (3.0.13) waits up to 30 s for a connection, and for ever for its TLS handshake.
        self._event_loop.call_later(self.config["request_timeout_ms"] / 1000, close_if_still_connecting)
        await super()._connect(node, conn, **options)

    async def _build_transport(self, node: Any, **options: Any) -> Any:
        transport = await super()._build_transport(node, **options)
        transport._sock_recv = _data_before_error(transport._sock_recv)  # noqa: SLF001
        return transport


def _data_before_error(receive: Receive) -> Receive:
    """Return a function that reports a closed connection only after the data that arrived before the close.

    A broker refuses a wrong password with a reply, and closes the connection at once. If both have arrived when
    kafka-python (3.0.13) reads, it discards the reply, and with it the reason.
    """
    postponed: list[Exception] = []

    def receive_in_order() -> tuple[bytes, Exception | None]:
        if postponed:
            return b"", postponed[0]
        data, error = receive()
        if data and error:
            postponed.append(error)
            return data, None
        return data, error

    return receive_in_order


class Network(KafkaNetClient):  # type: ignore[misc]  # kafka-python has no types
    """The event loop and the connections of one client. kafka-python takes it by the option `kafka_client`."""

    def __init__(self, **config: Any) -> None:
        event_loop = NetworkSelector(**config)
        self.manager = ConnectionManager(event_loop, **config)
        super().__init__(event_loop, self.manager)


class ProducerNetwork(Network):
    """Works around a busy loop in kafka-python's producer while a broker is unreachable."""

    def connection_delay(self, node_id: int) -> float:
        """Return the milliseconds until the next reconnect.

        kafka-python (3.0.13) returns seconds here, but its producer reads them as milliseconds, and waits too briefly.
        """
        seconds: float = super().connection_delay(node_id)
        return min(1000 * seconds, MAX_RECONNECT_DELAY_MS)


class Client:
    """The base of the three clients. Create them with `bootstrap`, which sets `network`."""

    network_class = Network
    network: Network

    def __init__(self, **options: Any) -> None:
        """Pass the options on to the class of kafka-python."""
        super().__init__(**options)


class Admin(Client, KafkaAdminClient):  # type: ignore[misc]  # kafka-python has no types
    """An admin client that can create and delete topics after any one broker is lost."""

    async def _send_request_to_controller(self, *request: Any, **options: Any) -> Any:
        # Kafka names a random broker as its controller, and kafka-python (3.0.13) keeps that one after its death.
        # So ask a broker that is connected. It passes the request on, or refuses it, and then the real one is asked.
        self._controller_id = self.network.manager.least_loaded_node()
        return await super()._send_request_to_controller(*request, **options)


class Consumer(Client, KafkaConsumer):  # type: ignore[misc]  # kafka-python has no types
    """A consumer that can report whether it is connected, because `poll` returns nothing in both cases.

    It also works around late answers of the group. If a poll times out first, kafka-python (3.0.13) discards the
    group's answer and joins again, so that all other members have to join again too. If polls are shorter than
    the group's delay, no member ever gets its partitions. After a change of the topic, the join is not even
    repeated, and the member would never receive messages again.

    While the broker has nothing to answer, `poll` only waits. kafka-python's own would check everything each time.
    """

    _last_poll_was_empty = False
    _pending_fetches: Sequence[Any] = ()
    """The requests that `_fetch_replied` belongs to."""
    _fetch_replied = threading.Event()

    def poll(self, timeout_ms: int = 0, **options: Any) -> Any:
        """Return new records, like KafkaConsumer.poll. While a fetch is pending, only wait for it, which is cheaper."""
        started_at = time.monotonic()
        pending_fetches = self._fetches_to_wait_for() if self._last_poll_was_empty and timeout_ms else []
        if pending_fetches:
            if not self._event_for_reply(pending_fetches).wait(timeout_ms / 1000):
                return {}
            elapsed_ms = int(1000 * (time.monotonic() - started_at))
            timeout_ms = max(MIN_GROUP_WAIT_MS, timeout_ms - elapsed_ms)
        records = self._poll_after_join(timeout_ms, **options)
        self._last_poll_was_empty = not records
        return records

    def _fetches_to_wait_for(self) -> list[Any]:
        """Return the fetch requests that await the broker's reply, or [] if the consumer has other work to do."""
        coordinator = self._coordinator
        fetcher = self._fetcher
        must_join_group = coordinator is not None and (coordinator._join_task is not None or coordinator.need_rejoin())  # noqa: SLF001
        if must_join_group:
            return []
        requests = [*fetcher._fetch_futures]  # noqa: SLF001
        offset_reset = fetcher._reset_task  # noqa: SLF001
        has_unread_records = bool(fetcher._completed_fetches)  # noqa: SLF001
        is_resetting_offsets = offset_reset is not None and not offset_reset.is_done
        if has_unread_records or is_resetting_offsets or any(request.is_done for request in requests):
            return []
        return requests

    def _event_for_reply(self, requests: Sequence[Any]) -> threading.Event:
        """Return an event that is set when one of these fetch requests gets its reply, or fails."""
        # Many polls wait for the same requests, and share one event, so that callbacks don't pile up.
        if requests != self._pending_fetches:
            self._pending_fetches = requests
            self._fetch_replied = threading.Event()
            for request in requests:
                request.add_both(_callback_that_sets(self._fetch_replied))
        return self._fetch_replied

    def _poll_after_join(self, timeout_ms: int, **options: Any) -> Any:
        """Finish an unfinished join of the consumer group, then poll. Returns no records while the join goes on."""
        coordinator = self._coordinator
        if coordinator is not None and coordinator._join_task is not None:  # noqa: SLF001
            # kafka-python ignores the reply to a join request unless its rejoin flag is set. So set the flag.
            if not coordinator.need_rejoin():
                coordinator.request_rejoin()
            # Wait for the reply in kafka-python's event loop.
            self.network.manager.run(self._resume_join, coordinator, max(timeout_ms, MIN_GROUP_WAIT_MS))
            if coordinator._join_task is not None:  # noqa: SLF001
                # Still joining. Skip the poll, because it would discard a reply that arrives just now.
                return {}
        return super().poll(timeout_ms, **options)

    async def _resume_join(self, coordinator: Any, timeout_ms: int) -> None:
        """Continue to wait for the group's reply to the last join request, or use the reply if it has arrived."""
        join_request = coordinator._join_task  # noqa: SLF001

        async def await_reply() -> Any:
            return await join_request

        has_reply = join_request.is_done and not isinstance(join_request.exception, KafkaTimeoutError)
        if has_reply:
            # kafka-python uses the reply only if `_join_task` is still pending; otherwise it joins again.
            # So schedule a new task in its event loop, which only returns the reply that has arrived.
            coordinator._join_task = self.network.manager.call_soon(await_reply)  # noqa: SLF001
        await coordinator.join_group_async(timeout_ms=timeout_ms)

    @property
    def is_joining(self) -> bool:
        """Return whether it waits for its group to admit it and assign partitions."""
        return self._coordinator is not None and bool(self._coordinator.need_rejoin())

    @property
    def is_connected(self) -> bool:
        """Return whether it is connected to any broker now."""
        nodes = [broker.node_id for broker in self.network.cluster.brokers()]
        if self._coordinator is not None:
            # A group member without partitions is only connected to the coordinator.
            nodes.append(self._coordinator.coordinator_id)
        return any(self.network.connected(node) for node in nodes)


def connection_errors(client: Client) -> Mapping[str, Exception]:
    """Return the last error of the connection to each host:port."""
    return client.network.manager.errors


def known_brokers(admin: Admin) -> list[int]:
    """Return the ids of the brokers that Kafka has listed as live, without a request."""
    return [broker.node_id for broker in admin.network.cluster.brokers()]


def _callback_that_sets(event: threading.Event) -> Callable[[object], None]:
    return lambda _: event.set()


class Producer(Client, KafkaProducer):  # type: ignore[misc]  # kafka-python has no types
    """A producer that neither polls an unavailable broker all the time, nor waits for it when it is closed."""

    network_class = ProducerNetwork

    def send(self, topic: str, *message: Any) -> Any:
        """See KafkaProducer.send. Raises KafkaError also if the producer or the topic goes away during the call."""
        try:
            return super().send(topic, *message)
        except (RuntimeError, ValueError) as error:
            if self._closed:
                raise KafkaConnectionError("the connection was abandoned") from error
            if self.network.cluster.partitions_for_topic(topic) is None:
                raise UnknownTopicOrPartitionError(topic) from error
            raise

    def has_metadata(self, topic: str) -> bool:
        """Return whether it has a topic's metadata, so that `send` won't block. If not, it begins to load that."""
        if self.network.cluster.partitions_for_topic(topic) is not None:
            return True
        self._sender.add_topic(topic)
        self.network.cluster.request_update()
        return False

    def load_metadata(self, topic: str) -> None:
        """Load the metadata of a topic. If that fails, the first message tries again."""
        with suppress(KafkaError, RuntimeError):
            self.partitions_for(topic)

    def discard(self) -> None:
        """Discard messages without a confirmation and close. Does not block."""
        # With this flag, `close` only removes the producer's exit handler. It waits for the broker neither now, nor
        # when the producer is garbage-collected.
        self._closed = True
        self.close(timeout=0)
        self._sender.force_close()
