"""The interfaces with more than one implementation: queues, registries, buses, strategies, executors, inboxes, reports.

All implementations of an interface pass the same tests (dts_tools/testing/contracts/). All calls are synchronous, and
every wait has a time limit. The docstrings here are not repeated in the implementations.

A boot is one run of a process, with an id that no other run has. The start gate is the store's check that an attempt
may start, which an agent must pass before it runs the attempt.
"""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any, Protocol, TypeVar

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.result import Result
from common.domain.task import Task
from common.domain.term import Term
from common.features.task_hooks import Ownership

if TYPE_CHECKING:
    from common.domain.messages import Heartbeat, LogUpdate, Order, StatusUpdate

T = TypeVar("T")


@dataclass(frozen=True, slots=True)
class Message[T]:
    """A message from a queue: its decoded body, and an id that stays the same if it is delivered again."""

    id: str
    body: T


class Queue(Protocol[T]):
    """A message queue with many producers and one consumer per handle.

    Delivery is at least once: messages that were taken but not acknowledged are delivered again to the consumer's next
    handle, before new ones. `put` may be called from many threads; `take`, `ack` and `reject` from one at a time. A
    handle can still be used after it raised Unavailable.
    """

    def put(self, bodies: Iterable[T]) -> None:
        """Append messages; returns when they are stored. Raises Unanswered if they may have been stored."""
        ...

    def take(self, limit: int, timeout: float) -> Sequence[Message[T]]:
        """Take up to `limit` messages, oldest first. Waits up to about `timeout` seconds for the first one only.

        Messages that can't be decoded are not returned; they go to the dead-letter list, with the reason.
        """
        ...

    def ack(self) -> None:
        """Acknowledge all messages that this handle has taken so far. Calling it again is safe."""
        ...

    def reject(self, message: Message[T], reason: str) -> None:
        """Move a taken message to the dead-letter list, with a reason for the operator."""
        ...

    def close(self) -> None:
        """Close the handle's connections. Messages without an acknowledgement are delivered to the next handle."""
        ...


Info = Mapping[str, Any]
"""The data that a member registers about itself: a JSON object that includes its `boot`."""


class Registration(Protocol):
    """The registration of one boot in a group. It is renewed, and restored after an outage, until it is closed."""

    @property
    def proved_until(self) -> float:
        """The monotonic time until which others certainly see this boot as present; 0.0 if unknown."""
        ...

    def close(self) -> None:
        """Leave the group at once or, if the registry is unavailable, when it is back. Blocks for up to two seconds."""
        ...


class Closing(Protocol):
    """A background activity that runs until it is closed."""

    def close(self) -> None: ...


class Registry(Protocol):
    """Stores which members are live and who leads. Thread-safe; callbacks run in the registry's own threads.

    `register`, `watch` and `campaign` return soon even if the registry is unavailable, and take effect when it is back.
    Only `members` and `leader` need a reply at once, and raise Unavailable without one.
    """

    def register(self, group: str, member: str, info: Info) -> Registration:
        """Register in `group` for as long as this process lives. A member's new boot replaces its old one at once."""
        ...

    def members(self, group: str) -> Mapping[str, Info]:
        """Read the current members, without a cache. The info of a member is empty if it can't be read."""
        ...

    def watch(self, group: str, changed: Callable[[Mapping[str, Info]], None]) -> Closing:
        """Call `changed` with all members: first with the current ones, then after each change.

        It continues after outages, and after the group was deleted by hand. `changed` must return soon, and is called
        by one thread at a time.
        """
        ...

    def campaign(self, office: str, candidate: str, lead: Callable[[Term], None]) -> Closing:
        """Run in the leader election named `office`. Each time it is won, call `lead` with the term, in a new thread.

        `lead` must return soon after `term.lost` is set. If it returns earlier, leadership is released. Either way the
        candidate runs again, until the campaign is closed: this sets `lost`, waits for `lead`, and releases leadership.
        """
        ...

    def leader(self, office: str) -> tuple[str, int] | None:
        """Read the current leader of the election named `office`, and its epoch, without a cache."""
        ...

    def close(self) -> None:
        """Close all registrations, watches and campaigns of this registry, and its connections."""
        ...


class Dispatches(Protocol):
    """Sends the leader's control messages (`Order`) to agents. Thread-safe.

    Lost or repeated messages do no harm: the start gate decides what runs.
    """

    def publish(self, orders: Sequence[Order]) -> None:
        """Send messages, and wait until they are stored. Raises Unavailable, or Unanswered if some may be stored."""
        ...


@dataclass(eq=False, slots=True, weakref_slot=True)
class Candidate:
    """One boot of an agent, as the scheduler's pool sees it. Strategies may read it and use it as a key."""

    agent: str
    boot: str
    slots: int
    weight: float = 1.0
    """Its share of the work in proportion to other agents; above 0."""
    labels: Mapping[str, str] = field(default_factory=dict)
    types: frozenset[str] = frozenset()
    """The types of task that it runs; empty if unknown."""
    held: int = 0
    """Its tasks in flight: those that were assigned to it and have not ended, as far as is known."""
    window: int = 0
    """Its prefetch limit: how many tasks it may have in flight beyond its slots."""
    shut: str = ""
    """Why it is cordoned, like "drained"; empty if it gets new tasks."""
    turn: int = 0
    """The sequence number of the last placement that selected this agent; 0 if none did."""
    busy: float = 0.0
    """Its load according to its heartbeats: the CPU usage of its machine, in which its own tasks count twice."""
    lacks: frozenset[str] = frozenset()
    """The fields of a task that it does not understand."""
    unready: str = ""
    """Why it can't start tasks, as it reported when this object was created; empty if it can."""
    users: frozenset[str] = frozenset()
    """The users that a task may name in `user`."""
    ownership: Ownership = field(default_factory=Ownership)
    """The projects of stage 5 that may use it."""
    takes_guests: bool = False
    """Whether it can keep the tasks of other projects apart from those of its owner."""
    only_subtasks: bool = False
    """Whether it is stopping, and takes only tasks that other tasks have submitted (stage 5)."""

    @property
    def room(self) -> int:
        """How many more tasks the agent can take. Negative if it has too many."""
        if self.shut:  # cordoned: it gets no new tasks
            return 0
        return self.slots + self.window - self.held  # slots + prefetch limit - tasks in flight

    @property
    def load(self) -> float:
        """The number of tasks in flight (`held`) per slot."""
        return self.held / self.slots


class Candidates(Protocol):
    """The agents that can run a task and have capacity for it, sorted by id; at least one.

    Tasks with the same requirements share one object, which is updated between placements. So a strategy that selects
    by index, by id or with `least` need not go through all agents, and stays fast with many. Used by one thread.
    """

    def __len__(self) -> int: ...
    def __getitem__(self, index: int, /) -> Candidate: ...
    def __iter__(self) -> Iterator[Candidate]: ...

    @property
    def members(self) -> Sequence[Candidate]:
        """All agents that can run the task, including full ones; a new object each time an agent joins or leaves."""
        ...

    def get(self, agent: str) -> Candidate | None:
        """Return the agent with this id, if it can run the task and has free capacity."""
        ...

    def least(self, by: Callable[[Candidate], Any]) -> Candidate:
        """Return the agent with the lowest value of `by`. In a tie, any of those agents may be returned.

        It is fast if you pass the same function each time. Between two placements, the value for an unchanged
        candidate may rise but not fall.
        """
        ...


class Strategy(Protocol):
    """Chooses the agent for a task. Called by one thread, once for each task; must not block.

    A custom strategy gets the task with all its stored fields. Of its secrets, it gets only the names.

    It may have an attribute `because`, a text that explains its choice in the stored decision. Placeholders like
    `{load}` and `{weight}` in it are filled in from the candidate.
    """

    def __call__(self, task: Task, candidates: Candidates, /) -> Candidate: ...


class Cancellation(Protocol):
    """Signals a running executor to stop. Set at most once; any thread may read it."""

    @property
    def reason(self) -> str:
        """The name of a `Reason`; empty until it is set."""
        ...

    def is_set(self) -> bool: ...

    def fileno(self) -> int:
        """Return a file descriptor that becomes readable when this is set, for use with select or poll."""
        ...


class Output(Protocol):
    """Receives a task's output from its executor. Called from the executor's thread only; never blocks."""

    def write(self, data: bytes) -> None: ...


class Executor(Protocol):
    """Runs tasks of one type. Must be thread-safe."""

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        """Run a task to its end and return its result. A failing task returns a Result and raises no exception.

        When `cancelled` is set, it ends all processes that the task started, and returns soon. For a custom executor,
        the agent also sets it at the task's time limit.
        The caller fills in the output fields of the result, from `output`.
        """
        ...


class Inbox(Protocol):
    """An agent's source of tasks. Each returned task was granted to this boot of the agent, and is RUNNING."""

    def take(self, limit: int, timeout: float) -> Sequence[Task]:
        """Take up to `limit` tasks to run now. Waits up to about `timeout` seconds for the first one.

        Raises Unavailable. Tasks that were granted without a reply are returned by the next call.
        """
        ...


class Report(Protocol):
    """Sends an agent's reports about its attempts. Repeated reports do no harm. Thread-safe."""

    def started(self, attempts: Sequence[tuple[Task | Attempt, float]]) -> None:
        """Report running attempts, each with the seconds since its start; does nothing if the start gate stored it."""
        ...

    def logs(self, chunks: Sequence[LogChunk]) -> None:
        """Publish output of running tasks. Raises Unavailable."""
        ...

    def finished(self, ends: Sequence[FinishedAttempt]) -> None:
        """Publish results of attempts; returns when they are stored. Raises Unavailable."""
        ...

    def returned(self, attempts: Sequence[Task | Attempt]) -> None:
        """Release attempts that were not started, so that they can run elsewhere. Raises Unavailable."""
        ...


class Orders(Dispatches, Protocol):
    """Sends control messages over a bus, on which an agent's queue may have to be looked up first."""

    def warm(self, agents: Sequence[str]) -> None:
        """Look up these agents' queues in advance, so that the first messages go out faster. Raises Unavailable."""
        ...


class Beats(Protocol):
    """Reads the heartbeats of all agents and keeps the newest of each."""

    def look(self, timeout: float) -> Mapping[str, tuple[Heartbeat, float]]:
        """Return each agent's newest heartbeat and its age in seconds. Waits up to `timeout` seconds for newer ones."""
        ...

    def close(self) -> None: ...


class Inlet(Queue[T], Protocol[T]):
    """A queue that delivers only messages sent after it was opened."""

    def open(self) -> None:
        """Start reading at the current end of the queue. Later calls do nothing. Raises Unavailable."""
        ...


@dataclass(frozen=True, slots=True)
class Traffic:
    """A destination on the bus: how many messages wait in it, and how many were sent to it so far."""

    name: str
    waiting: int
    sent: int | None = None
    """None if the bus does not count sent messages."""


class Bus(Protocol):
    """Connects the roles with queues. Use each returned object in one thread, unless it says otherwise."""

    def orders(self) -> Orders:
        """Return the sender of control messages, for the leading scheduler."""
        ...

    def inbox(self, agent: str) -> Inlet[Order]:
        """Return an agent's queue of control messages. It delivers only those sent after it was opened."""
        ...

    def status(self, manager: str = "") -> Queue[StatusUpdate]:
        """Return the queue of status updates, which task-managers share. Agents only `put`, and need no name."""
        ...

    def logs(self, manager: str = "") -> Queue[LogUpdate]:
        """Return the queue of task output for task-managers. It is separate, so that output never delays `status`."""
        ...

    def beat(self, beat: Heartbeat) -> None:
        """Publish one heartbeat. Raises Unavailable; safe to use from many threads."""
        ...

    def beats(self) -> Beats:
        """Return a reader of all agents' heartbeats."""
        ...

    def destinations(self) -> Sequence[str]:
        """Return the agents that have a queue on the bus. Raises Unavailable."""
        ...

    def forget(self, agents: Sequence[str]) -> None:
        """Delete the queues of agents that will not come back. Raises Unavailable."""
        ...

    def traffic(self) -> Sequence[Traffic]:
        """Return the number of messages to task-managers, and of dead letters. Read-only. Raises Unavailable."""
        ...

    def close(self) -> None:
        """Close all connections."""
        ...
