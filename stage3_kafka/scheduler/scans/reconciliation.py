"""ReconciliationScan: compares the tasks that the store lists for an agent with the tasks in the agent's heartbeats.

A task is missing if only the store lists it, and an attempt is stray if only the heartbeat lists it. A boot is one run
of an agent; its id changes at each restart.
"""

import logging
from collections.abc import Callable, Mapping, Sequence
from typing import NamedTuple

from common.clock import Clock
from common.contracts import Dispatches
from common.domain.messages import Cancel, Heartbeat
from common.domain.status import IN_PROGRESS, Answer, Status
from common.domain.task import Task
from common.domain.term import Term
from common.process.logs import task_fields
from common.process.service import Service
from common.store import SCRIPT_BATCH_SIZE
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from stage3_kafka.scheduler.heartbeats import HeartbeatReader

log = logging.getLogger("dts.scans")

SCAN_INTERVAL = 1.0
"""Seconds between two checks."""
GRACE_PERIOD = 6.0
"""For how many seconds a mismatch must last before the scan acts. That is longer than a message can take."""
CONFIRMING_HEARTBEATS = 2
"""How many more heartbeats must arrive after a mismatch was first seen, before the scan acts."""

Attempt = tuple[str, int]


class _MissingTask(NamedTuple):
    """A task that the store lists for an agent, but the agent's heartbeat does not."""

    agent: str
    boot: str
    task_id: str


class _StrayAttempt(NamedTuple):
    """An attempt that an agent's heartbeat lists, although the store does not list its task for that agent."""

    agent: str
    boot: str
    task_id: str
    attempt: int


class _FirstSeen(NamedTuple):
    """When a mismatch was first seen."""

    monotonic_time: float
    heartbeat_number: int


class ReconciliationScan(Service):
    """Corrects lasting mismatches between the store and the heartbeats.

    A task that is RUNNING in the store, but that its agent does not have, is requeued. A task that an agent still
    runs, although the task is no longer assigned to it, is stopped.

    A task is requeued only if all updates of its agent are stored. Otherwise its result could still be on its way.
    """

    name = "inventory"

    def __init__(
        self,
        store: TaskStore,
        dispatches: Dispatches,
        term: Term,
        heartbeats: HeartbeatReader,
        clock: Clock,
        *,
        without_bus_delay: Callable[[Sequence[Task]], list[Task]] = list,
    ) -> None:
        """Set up a scan that compares the tasks that the store lists for each agent with those in its heartbeats.

        `without_bus_delay` filters out the tasks whose results may only be delayed by the bus. By default, all stay.
        """
        self._store = store
        self._dispatches = dispatches
        self._term = term
        self._without_bus_delay = without_bus_delay
        self._heartbeats = heartbeats
        self._clock = clock
        self._missing: dict[_MissingTask, _FirstSeen] = {}
        self._stray: dict[_StrayAttempt, _FirstSeen] = {}

    def step(self) -> float:
        """Requeue the tasks that their agents have lost, and cancel the attempts that agents should no longer run."""
        beats = self._heartbeats.fresh_heartbeats()
        now = self._clock.monotonic()
        missing, stray = self._compare_with_store(beats)
        lasting_missing = _track_mismatches(self._missing, missing, now)
        # Until all updates of its agent are stored, a missing task may have ended, with its result still on the way.
        lost = [task for task in lasting_missing if self._heartbeats.are_updates_stored(missing[task])]
        self._requeue_lost(lost[:SCRIPT_BATCH_SIZE])
        lasting_stray = _track_mismatches(self._stray, stray, now)
        self._cancel_stray(lasting_stray[:SCRIPT_BATCH_SIZE])
        return SCAN_INTERVAL

    def _compare_with_store(
        self, beats: Mapping[str, Heartbeat]
    ) -> tuple[dict[_MissingTask, Heartbeat], dict[_StrayAttempt, Heartbeat]]:
        """Return the tasks that only the store lists for an agent, and the attempts that only its heartbeat lists."""
        ids_by_agent = self._store.in_flight_ids(list(beats))
        missing: dict[_MissingTask, Heartbeat] = {}
        stray: dict[_StrayAttempt, Heartbeat] = {}
        for (agent, beat), stored_ids in zip(beats.items(), ids_by_agent, strict=True):
            in_flight = beat.held
            reported_ids = {task_id for task_id, _ in in_flight | beat.waiting}
            for task_id in stored_ids - reported_ids:
                missing[_MissingTask(agent, beat.boot, task_id)] = beat
            for task_id, attempt in in_flight:
                if task_id not in stored_ids:
                    stray[_StrayAttempt(agent, beat.boot, task_id, attempt)] = beat
        return missing, stray

    def _requeue_lost(self, suspects: list[_MissingTask]) -> None:
        """Requeue the tasks that are RUNNING in the store although their agent does not have them."""
        if not suspects:
            return
        stored_tasks = self._store.get_many_or_errors([suspect.task_id for suspect in suspects])
        now = self._store.now()
        lost = [
            task
            for suspect, task in zip(suspects, stored_tasks, strict=True)
            if isinstance(task, Task) and _is_lost(task, suspect, now)
        ]
        # Skip tasks whose result may only be delayed on the message bus.
        tasks = self._without_bus_delay(lost)
        replies = self._store.requeue(tasks, "STUCK", self._term.leader, self._term.epoch)
        # Step down if the store replies that a newer leader exists.
        self._term.check(answer for answer, _ in replies)
        for task, (answer, new_status) in zip(tasks, replies, strict=True):
            if answer is Answer.OK:
                log.warning(
                    "taken back, because %s does not have it: now %s",
                    task.agent,
                    new_status,
                    extra=task_fields([(task.task_id, task.attempt)], epoch=self._term.epoch),
                )

    def _cancel_stray(self, suspects: list[_StrayAttempt]) -> None:
        """Send a Cancel for each attempt that an agent runs although it is no longer the task's current attempt."""
        if not suspects:
            return
        stored_tasks = self._store.get_many_or_errors([suspect.task_id for suspect in suspects])
        cancels = []
        for suspect, task in zip(suspects, stored_tasks, strict=True):
            # The store's list of this agent's tasks lacks the task, but that list is only an index. If the task's own
            # record still names this attempt, let it run.
            if isinstance(task, Task) and _is_current_attempt(task, suspect):
                continue
            attempt: Attempt = (suspect.task_id, suspect.attempt)
            cancels.append(Cancel(suspect.agent, suspect.boot, [attempt]))
            log.warning(
                "%s runs a task that is not its own any more; stopping it",
                suspect.agent,
                extra=task_fields([attempt], epoch=self._term.epoch),
            )
        if cancels:
            self._dispatches.publish(cancels)


def _is_lost(task: Task, suspect: _MissingTask, now: float) -> bool:
    """Return whether a task that is missing from an agent's heartbeats should be in them, according to the store.

    `suspect` names that agent and its boot. `task` is the task as the store has it now.
    """
    if task.status is not Status.RUNNING:
        # It has ended meanwhile, or has not started. The scan in stuck.py of stage 2 handles tasks that never start.
        return False
    if (task.agent, task.boot) != (suspect.agent, suspect.boot):
        # It runs elsewhere by now.
        return False
    # Suppose that a dispatch takes 10 seconds to reach the agent, so the task is missing from all heartbeats of that
    # time. Then it starts, and is RUNNING before the next heartbeat lists it. So a task that has just started is not
    # lost.
    return to_seconds_or_zero(task.started_at) + GRACE_PERIOD <= now


def _is_current_attempt(task: Task, suspect: _StrayAttempt) -> bool:
    is_same_attempt = (task.agent, task.boot, task.attempt) == (suspect.agent, suspect.boot, suspect.attempt)
    return task.status in IN_PROGRESS and is_same_attempt


def _track_mismatches[K](
    first_sightings: dict[K, _FirstSeen], heartbeat_by_mismatch: Mapping[K, Heartbeat], now: float
) -> list[K]:
    """Record when each mismatch between the store and an agent's heartbeat was first seen, and return the lasting ones.

    A short mismatch is normal: the store lists a task as soon as it is assigned, before the agent has received it. So a
    mismatch counts only after GRACE_PERIOD, and only if newer heartbeats still show it.

    `heartbeat_by_mismatch` has all current mismatches, each with the heartbeat that shows it. `first_sightings` is kept
    from call to call, and is updated in place.
    """
    for resolved in first_sightings.keys() - heartbeat_by_mismatch.keys():
        del first_sightings[resolved]
    lasting = []
    for mismatch, beat in heartbeat_by_mismatch.items():
        first_seen = first_sightings.setdefault(mismatch, _FirstSeen(now, beat.number))
        is_old = now - first_seen.monotonic_time >= GRACE_PERIOD
        is_confirmed = beat.number >= first_seen.heartbeat_number + CONFIRMING_HEARTBEATS
        if is_old and is_confirmed:
            lasting.append(mismatch)
    return lasting
