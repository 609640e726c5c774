"""Creates a backlog of updates from simulated agents, each about its own tasks."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import dataclass, field

from common.clock import SystemClock
from common.contracts import Queue
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.messages import StartedAttempt, StatusUpdate, Update
from common.domain.result import success
from common.domain.task import Submission
from common.store.assign import Assignment
from common.store.leases import Leases
from common.store.tasks import TaskStore

AGENTS = [f"ghost-{number}" for number in range(1, 8)]
"""So many agents that every partition has some of them."""
BOOT, TYPE = "b", "NOOP"
PORTION = 200
"""How many tasks of one agent are created at once."""


@dataclass
class Backlog:
    """The created tasks and messages. `told` has the number of each agent's last message."""

    tasks: list[str] = field(default_factory=list)
    told: Counter[str] = field(default_factory=Counter)

    @property
    def messages(self) -> int:
        return sum(self.told.values())


def make_backlog(
    store: TaskStore,
    leases: Leases,
    status: Queue[StatusUpdate],
    count: int,
    *,
    together: int,
    epoch: int,
    starts: bool,
) -> Backlog:
    """Create at least this many tasks on simulated agents, with updates about their ends, `together` in one message.

    With `starts`, each start is a separate update.
    """
    made, ids = Backlog(), IdGenerator(SystemClock())
    for agent in AGENTS:
        assert leases.take(agent, BOOT, 3600, {})
    while len(made.tasks) < count:
        for agent in AGENTS:
            tasks = [one.task_id for one in store.submit(_bodies(), "test", ids)]
            store.assign([Assignment(task_id, agent, BOOT) for task_id in tasks], "leader", epoch)
            held = [Attempt(task_id, 1, agent, BOOT) for task_id in tasks]
            begun: Sequence[Update] = [StartedAttempt(one, 0.01) for one in held] if starts else []
            ends = [FinishedAttempt(one, success(), LogChunk(one, 0, ""), 0.01) for one in held]
            updates: list[Update] = [*begun, *ends]
            first = made.told[agent] + 1
            portions = [updates[at : at + together] for at in range(0, len(updates), together)]
            status.put([StatusUpdate(agent, BOOT, number, one) for number, one in enumerate(portions, first)])
            made.told[agent] += len(portions)
            made.tasks += tasks
    return made


def _bodies() -> list[Submission]:
    return [Submission.of(content="x", type=TYPE) for _ in range(PORTION)]
