"""The floor for tasks that do nothing: the store's scripts, called in a loop without an agent.

The difference between dts and this floor is the cost of its own code: threads, decoding, waiting.
"""

import time
from collections.abc import Sequence
from itertools import islice

from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.batches import batches
from common.domain.ids import IdGenerator
from common.domain.result import success
from common.domain.status import Status
from common.domain.task import Submission, Task
from common.store import SCRIPT_BATCH_SIZE
from common.store.base import Limits
from common.store.codec import encode_submission
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.scripts import Scripts
from common.store.tasks import TaskStore

AGENT, BOOT, BY = "bench", "boot", "bench"


class StoreBaseline:
    """Calls the scripts in a separate namespace, with arguments that were prepared before. Times are in seconds."""

    def __init__(self, redis: Redis, submissions: Sequence[Submission]) -> None:
        ids = IdGenerator(SystemClock())
        keys = Keys(f"floor-{ids.new()}:")
        self.keys, self._scripts, self._store = keys, Scripts(redis, keys), TaskStore(redis, keys)
        Leases(redis, keys).take(AGENT, BOOT, 600, {})
        task_ids = [ids.new() for _ in submissions]
        self._submissions = list(map(self._submission, task_ids, submissions, strict=False))
        self._ends = [_end(task_id, spec) for task_id, spec in zip(task_ids, submissions, strict=True)]

    def submit(self) -> float:
        """Submit all tasks."""
        begun = time.perf_counter()
        self._submit(self._submissions)
        return time.perf_counter() - begun

    def drain(self) -> float:
        """Claim and report all submitted tasks."""
        begun, ends = time.perf_counter(), iter(self._ends)
        while part := list(islice(ends, SCRIPT_BATCH_SIZE)):
            self._run(part)
        return time.perf_counter() - begun

    def stream(self) -> float:
        """Submit, claim and report all tasks, one batch after the other."""
        begun, submissions, ends = time.perf_counter(), iter(self._submissions), iter(self._ends)
        while part := list(islice(ends, SCRIPT_BATCH_SIZE)):
            self._submit(list(islice(submissions, SCRIPT_BATCH_SIZE)))
            self._run(part)
        return time.perf_counter() - begun

    def one(self, number: int) -> None:
        """Submit, claim and report a single task."""
        self._submit(self._submissions[number : number + 1])
        self._run(self._ends[number : number + 1])

    def _submit(self, submissions: Sequence[tuple[list[str], list[str | int]]]) -> None:
        keys, no_audit_entries = self.keys, ""
        shared_args: list[str | int] = [Limits().pending, 1, 0, no_audit_entries]
        shared = [keys.all_tasks, keys.pending, keys.pending_wakeup, keys.delayed, keys.expiring]
        for part in batches(submissions, SCRIPT_BATCH_SIZE):
            its_own = [key for own, _ in part for key in own]
            self._scripts.call(
                "submit", BY, [*shared, *its_own], [*shared_args, *(arg for _, own in part for arg in own)]
            )

    def _run(self, ends: list[FinishedAttempt]) -> None:
        lease, held = self.keys.agent(AGENT), self.keys.in_flight_tasks(AGENT)
        keys = [self.keys.pending, lease, held, self.keys.task_prefix, self.keys.known_agents]
        self._scripts.call("claim", AGENT, keys, [AGENT, BOOT, len(ends)])
        self._store.report(ends, AGENT)

    def _submission(self, task_id: str, submission: Submission) -> tuple[list[str], list[str | int]]:
        task, fields = self.keys.task(task_id), encode_submission(submission)
        return [task, self.keys.history(task_id), task], [task_id, submission.digest(), "", len(fields), *fields]


def _end(task_id: str, spec: Submission) -> FinishedAttempt:
    task = Task(task_id, spec, Status.RUNNING, attempt=1, agent=AGENT, boot=BOOT)
    return FinishedAttempt(task, success(), LogChunk(task, 0, ""))
