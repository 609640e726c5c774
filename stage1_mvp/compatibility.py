"""Names of older versions that have no successor with the same arguments. dts itself doesn't use them."""

import threading
import time
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import ExitStack
from typing import Any, TypeVar

from redis import Redis

from common.clock import Clock
from common.contracts import Executor, Inbox
from common.domain.attempt import Attempt
from common.process.running import Signals
from common.process.settings import Settings
from common.startup.resources import Resources
from common.store.tasks import TaskStore
from stage1_mvp.agent.command import OPTIONS
from stage1_mvp.agent.inbox import TaskInbox
from stage1_mvp.agent.process import AgentProcess, lease_info
from stage1_mvp.agent.reporter import Reporter
from stage1_mvp.agent.runner import TaskRunner
from stage1_mvp.agent.running_tasks import RunningAttempts
from stage1_mvp.agent.safety.fence_link import FenceLink
from stage1_mvp.agent.safety.lease import LeaseHolder
from stage1_mvp.agent.safety.spooler import Spooler
from stage1_mvp.agent.tuning.thread_pool import ThreadPool

BATCHING_TIMEOUT = 0.0
"""Has no effect: a report doesn't wait for further results."""
MORE_SLOTS_TIMEOUT = 0.0
"""Has no effect: a claim doesn't wait for further free slots."""

T = TypeVar("T")


def batches(items: Iterable[T], size: Callable[[T], int], enough: int = 4_194_304) -> Iterator[list[T]]:
    """Split the items into batches. A batch ends as soon as the sizes of its items add up to `enough`."""
    batch: list[T] = []
    batch_size = 0
    for item in items:
        batch.append(item)
        batch_size += size(item)
        if batch_size >= enough:
            yield batch
            batch = []
            batch_size = 0
    if batch:
        yield batch


def agent_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options of an agent to a command."""
    for option in reversed(OPTIONS):
        command = option(command)
    return command


class Agent(TaskRunner):
    """Runs tasks. Use TaskRunner instead."""

    def __init__(
        self,
        inbox: Inbox,
        runs: RunningAttempts,
        executors: Mapping[str, Executor],
        *,
        slots: int,
        drain: float,
        stop: threading.Event,
        hurry: threading.Event,
    ) -> None:
        settings = Settings.load({}, slots=slots, drain=drain)
        super().__init__(inbox, runs, executors, settings, Signals(stop, hurry))


class ClaimInbox(TaskInbox):
    """Claims ready tasks. Use TaskInbox instead, which needs only the Redis client of its store."""

    def __init__(
        self,
        store: TaskStore,
        redis: Redis,
        agent: str,
        boot: str,
        *,
        held: Callable[[], set[Attempt]],
        clock: Clock,
    ) -> None:
        super().__init__(store, agent, boot, in_flight=held, clock=clock)


class Equipment:
    """What the parts of one boot of an agent share. Use Resources and AgentProcess instead."""

    def __init__(self, settings: Settings, client: Callable[..., Redis], tether: FenceLink) -> None:
        resources = Resources(settings, client, settings.agent)
        process = AgentProcess(resources, Signals(), tether)
        self._resources = resources
        self._process = process
        self.clock = resources.clock
        self.keys = resources.keys
        self.ids = resources.ids
        self.agent = resources.member
        self.boot = resources.boot_id
        self.about = process.info
        self.workplace = process.work_directory
        self.spool = process.spool
        self.enclosures = process.process_groups
        self.executors = process.executors
        self.runs = process.running_attempts
        self.lost = process.lost
        info = lease_info(resources, list(process.executors), tether)
        self.holder = LeaseHolder(self.agent, self.boot, info, settings.lease)
        self.clients = ExitStack()
        self.clients.callback(resources.close)

    def connected(self, **options: Any) -> Redis:
        """Return a new Redis client. Closing `clients` closes it."""
        return self._resources.redis(**options)

    def store(self, redis: Redis) -> TaskStore:
        """Return a TaskStore that uses this Redis client."""
        return self._resources.store(redis)

    def end_all(self) -> None:
        """End all tasks of this boot."""
        self._process.end_tasks()


class UntunedAttempts:
    """What the members of TunedAttempts do for plain RunningAttempts; see common/moved/tuning.py."""

    def __init__(self, attempts: RunningAttempts) -> None:
        self._attempts = attempts

    def wait_for_attempt(self, timeout: float) -> bool:
        """Wait up to `timeout` seconds until an attempt is in flight. Returns whether one is."""
        return _poll(lambda: bool(self._attempts.in_flight()), timeout)

    def wait_until_started(self, timeout: float) -> None:
        """Return at once: no report waits for attempts to start any more."""

    def expect_short_attempts(self) -> None:
        """Do nothing: each free slot is refilled at once."""

    def has_capacity_for(self, count: int) -> bool:
        """Return False, so that no result is held back."""
        return False


class UntunedSpooler:
    """What the members of TunedSpooler do for a plain Spooler."""

    def __init__(self, spooler: Spooler) -> None:
        self.try_write_results = spooler.write_results


class UntunedReporter:
    """What the members of TunedReporter do for a plain Reporter, which sends all results itself."""

    piggybacking = False

    def __init__(self, reporter: Reporter) -> None:
        pass

    def piggyback_results(self, send: Callable[..., object]) -> None:
        """Return None without calling `send`, as if another thread were reporting."""

    def hold_results(self, *, hold: bool) -> None:
        """Do nothing: no result waits."""


class PoolWaits:
    """A member that ThreadPool has had."""

    def __init__(self, pool: ThreadPool) -> None:
        self._pool = pool

    def wait_until_started(self, timeout: float) -> None:
        """Wait up to `timeout` seconds until each submitted attempt has a thread that works on it."""
        _poll(lambda: not self._pool.has_queued_attempts(), timeout)


def _poll(condition: Callable[[], bool], timeout: float) -> bool:
    """Wait up to `timeout` seconds until the condition holds. Returns whether it does."""
    deadline = time.monotonic() + timeout
    while not condition() and time.monotonic() < deadline:
        threading.Event().wait(0.001)
    return condition()
