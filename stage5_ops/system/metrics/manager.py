"""The metrics of a task-manager: tasks, the message bus, its queue and its RPC calls."""

import threading
import time
from collections import Counter as Count
from collections.abc import Callable, Iterable, Mapping, Sequence
from typing import Any

from prometheus_client import CollectorRegistry, Counter, Gauge, Histogram, Metric
from prometheus_client.registry import Collector

from common.clock import Clock
from common.contracts import Bus, Message, Queue, QueueStats
from common.domain.errors import DtsError
from common.process.service import SLEEP_UNTIL_WOKEN, Service, interrupt_of
from common.rpc.server import Methods
from common.store.tasks import TaskStore
from stage4_api.manager.poller import Poller
from stage5_ops.agents.unreachable.store import unreachable_agents
from stage5_ops.automation.calendars.metrics import CalendarMetrics
from stage5_ops.automation.late_runs.store import LateStore
from stage5_ops.system.metrics.base import SECONDS
from stage5_ops.system.problems.metrics import ProblemMetrics

DEAD = (":dead", ".dlq")
"""The suffixes of dead-letter queues in Redis and in Kafka."""
LOOK_EVERY = 2.0
"""Seconds between two reads of the store and the bus. Requests for metrics cause no further reads."""
WANTED_FOR = 150.0
"""For how many seconds after a request for metrics the reads go on."""
FIRST_WITHIN = 1.0
"""How many seconds the first request after that waits for new values."""


class SystemCollector(Service):
    """Reads the store and the bus regularly while somebody requests metrics, and exports the values.

    All managers export the same values. So queries must use the maximum, not the sum.
    """

    name = "survey"

    def __init__(
        self,
        own: CollectorRegistry,
        store: TaskStore,
        bus: Bus,
        clock: Clock,
        *,
        traffic: Poller[Sequence[QueueStats]] | None = None,
    ) -> None:
        """`traffic` reads the bus in the background, so that an outage of Kafka does not stop the store's metrics."""
        self._traffic = traffic
        self._store, self._bus, self._clock = store, bus, clock
        self.wakeup: threading.Event = threading.Event()
        self._lock, self._read = threading.Lock(), threading.Event()
        self._wanted_until, self._read_at, self._resting = 0.0, 0.0, False
        # Before the gauges, because a registry collects in this order.
        own.register(_OnRequest(self._requested))
        self._tasks = Gauge("dts_tasks", "Tasks by status.", ["status"], registry=own)
        self._next = Gauge(
            "dts_next_waits_seconds", "How long the next task in the queue has been ready.", registry=own
        )
        self._unplaceable = Gauge(
            "dts_unplaceable_tasks",
            "Waiting tasks that no agent can run because of their type or labels.",
            registry=own,
        )
        self._unreachable = Gauge(
            "dts_unreachable_tasks", "Running tasks that wait for their unreachable agent.", registry=own
        )
        self._late = Gauge("dts_late_runs", "Runs that are late and have not ended.", registry=own)
        self._given_up = Gauge("dts_given_up_tasks", "Tasks given up because agents were lost with them.", registry=own)
        self._waiting = Gauge("dts_bus_waiting", "Waiting messages by destination.", ["destination"], registry=own)
        self._dead = Gauge(
            "dts_dead_letters", "Messages that could not be read, by destination.", ["destination"], registry=own
        )
        self._cordoned = Gauge("dts_shut_agents", "Agents that get no new tasks, by reason.", ["why"], registry=own)
        self._times = Gauge(
            "dts_schedule_times",
            "Times of schedules that were fired, skipped or missed.",
            ["outcome"],
            registry=own,
        )
        self._calendars = CalendarMetrics(own, store)
        self._problems = ProblemMetrics(own, store)
        self._known: set[str] = set()
        self._looked = Gauge("dts_survey_timestamp_seconds", "When the manager last read these values.", registry=own)

    def step(self) -> float:
        for status, count in self._store.counts().items():
            self._tasks.labels(status).set(count)
        self._next.set(self._store.next_waits())
        self._unplaceable.set(self._store.unplaceable_waits()[0])
        self._unreachable.set(sum(agent["tasks"] for agent in unreachable_agents(self._store.redis, self._store.keys)))
        self._late.set(LateStore(self._store).count_open())
        self._given_up.set(self._store.given_up())
        for outcome, count in self._store.schedule_outcomes().items():
            self._times.labels(outcome).set(count)
        cordoned = Count(self._store.cordoned_agents().values())
        for why in ("drained", "quarantined"):
            self._cordoned.labels(why).set(cordoned[why])
        self._calendars.read()
        self._problems.read()
        self._read_bus()
        self._looked.set(self._clock.time())
        with self._lock:
            self._read_at = self._clock.monotonic()
            self._resting = self._read_at >= self._wanted_until
            self._read.set()
            return SLEEP_UNTIL_WOKEN if self._resting else LOOK_EVERY

    def _requested(self) -> None:
        with self._lock:
            now, rested = self._clock.monotonic(), self._resting
            self._wanted_until, self._resting = now + WANTED_FOR, False
            if not rested:
                return
            outdated = now > self._read_at + LOOK_EVERY
            self._read.clear()
        self.wakeup.set()
        if outdated:
            self._clock.wait(self._read, FIRST_WITHIN)

    def _read_bus(self) -> None:
        traffic = self._traffic.latest(LOOK_EVERY)[0] if self._traffic else self._bus.traffic()
        if traffic is None:
            return
        pushed = self._store.keys.tasks_queue
        letters = QueueStats(self._store.keys.dead_letters(pushed), self._store.unread())
        seen = {destination.name: destination.waiting for destination in [*traffic, letters]}
        # Remove destinations that no longer exist, or their last value would stay forever.
        for name in self._known - seen.keys():
            self._kind(name).remove(name)
        self._known = set(seen)
        for name, waiting in seen.items():
            self._kind(name).labels(name).set(waiting)

    def _kind(self, name: str) -> Gauge:
        return self._dead if name.endswith(DEAD) else self._waiting


def traffic_poller(bus: Bus, store: TaskStore, clock: Clock) -> Poller[Sequence[QueueStats]]:
    """Return the service for the argument `traffic` of SystemCollector."""
    # Imported here, because loading the Kafka client takes time.
    from common.queues.kafka.bus import KafkaBus

    def read() -> Sequence[QueueStats]:
        # Other programs may have thousands of topics on the same Kafka.
        return bus.traffic(agents=store.seen_agents()) if isinstance(bus, KafkaBus) else bus.traffic()

    return Poller("traffic", read, clock, first_read_timeout=FIRST_WITHIN / 2)


class _OnRequest(Collector):
    """Has no metrics, and calls a function whenever those of its registry are collected."""

    def __init__(self, requested: Callable[[], None]) -> None:
        self._requested = requested

    def describe(self) -> Iterable[Metric]:
        return ()

    def collect(self) -> Iterable[Metric]:
        self._requested()
        return ()


class MeteredQueue[T]:
    """A Queue that counts its messages, and exports when it was last read."""

    def __init__(self, queue: Queue[T], own: CollectorRegistry) -> None:
        self._queue, self.interrupt = queue, interrupt_of(queue)
        self._taken = Counter("dts_manager_messages", "Messages from agents that this manager handled.", registry=own)
        self._at = Gauge(
            "dts_manager_take_timestamp_seconds", "When the manager last looked for messages.", registry=own
        )

    def put(self, bodies: Iterable[T]) -> None:
        self._queue.put(bodies)

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        taken = self._queue.take(limit, timeout)
        self._taken.inc(len(taken))
        self._at.set_to_current_time()
        return taken

    def ack(self) -> None:
        self._queue.ack()

    def reject(self, message: Message[T], reason: str) -> None:
        self._queue.reject(message, reason)

    def close(self) -> None:
        self._queue.close()


class RpcMetrics:
    """Counts and measures RPC calls."""

    def __init__(self, own: CollectorRegistry) -> None:
        self._calls = Counter("dts_rpc_calls", "RPC calls by method and outcome.", ["method", "outcome"], registry=own)
        self._seconds = Histogram(
            "dts_rpc_call_seconds", "Duration of RPC calls.", ["method"], buckets=SECONDS[:10], registry=own
        )

    def measured(self, methods: Methods) -> Methods:
        """Return the same methods, wrapped so that each call is counted."""
        return {name: self._measured(name, call) for name, call in methods.items()}

    def _measured(self, name: str, call: Callable[[Mapping[str, Any]], Any]) -> Callable[[Mapping[str, Any]], Any]:
        outcomes = {outcome: self._calls.labels(name, outcome) for outcome in ("ok", "refused", "error")}
        seconds = self._seconds.labels(name)

        def answered(arguments: Mapping[str, Any]) -> Any:
            outcome, began = "error", time.perf_counter()
            try:
                value = call(arguments)
                outcome = "ok"
                return value
            except DtsError:
                outcome = "refused"
                raise
            finally:
                outcomes[outcome].inc()
                seconds.observe(time.perf_counter() - began)

        return answered
