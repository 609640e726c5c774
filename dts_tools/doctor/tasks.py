"""Checks tasks in batches, checks each finding again, and repairs what is safe to repair."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import replace

from redis import Redis

from common.domain.batches import batches
from common.domain.status import IN_PROGRESS
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.indexes import check_indexes
from dts_tools.doctor.orphans import OrphanCheck
from dts_tools.doctor.rules import HASHES, HISTORIES, Finding, Findings
from dts_tools.doctor.task_data import TaskData, TaskInspector
from dts_tools.doctor.task_validity import validate_task

BATCH = 100
"""How many tasks to check at once. Redis serves no other client meanwhile."""
READ_AT_ONCE = 20
"""How many whole tasks to read in one round trip. Each can have a megabyte."""
DOUBTFUL = "not repaired, because its hash or its history is invalid"


class TaskCheck:
    """Checks tasks by their ids. `looked` counts the existing ones, `read` those that were read with their histories.

    These are all assigned and running tasks, and one of every `stride` others. A finding counts only if a second check
    confirms it. Raises Unavailable.
    """

    def __init__(self, redis: Redis, keys: Keys, tally: Findings, *, repair: bool) -> None:
        self._redis, self._keys, self._tally, self._repair = redis, keys, tally, repair
        self.stride = 1
        self._inspector, self._belongings = TaskInspector(redis, keys), OrphanCheck(redis, keys)
        self.looked = 0
        self.read = 0
        self._met = 0

    def check(self, task_ids: Sequence[str]) -> None:
        """Check these tasks, and record what is wrong."""
        if not task_ids:
            return
        facts, found = self._look(task_ids, self._in_sample)
        self.looked += sum(task.there and not task.fields.stub for task in facts)
        suspects = list(dict.fromkeys(finding.subject for finding in found))
        for part in batches(suspects, BATCH):
            _, found = self._look(part, _always)
            facts, again = self._look(part, _always)
            before = {finding.place for finding in found}
            self._settle(facts, [finding for finding in again if finding.place in before])

    def _settle(self, facts: Sequence[TaskData], findings: Sequence[Finding]) -> None:
        # A task is repaired from its hash only if that is valid. With a status that somebody wrote by hand, it could
        # run twice at once.
        doubtful = {finding.subject for finding in findings if finding.rule in (HASHES, HISTORIES)}
        suspects = {finding.subject for finding in findings} - doubtful
        done = (
            self._apply_repairs([task for task in facts if task.task_id in suspects and not task.fields.stub])
            if self._repair
            else {}
        )
        left = self._left(done)
        for finding in findings:
            if done.get(finding.subject) and finding.place not in left:
                self._tally.repaired(finding, done[finding.subject])
            elif self._repair and finding.rule.repair and finding.subject in doubtful:
                self._tally.add(replace(finding, seen=f"{finding.seen}; {DOUBTFUL}"))
            else:
                self._tally.add(finding)

    def _apply_repairs(self, tasks: Sequence[TaskData]) -> dict[str, str]:
        """Repair what is safe to repair. Returns what was done, by task."""
        done = self._inspector.mend(tasks) if tasks else []
        return {task.task_id: words for task, words in zip(tasks, done, strict=True) if words}

    def _left(self, mended: Mapping[str, str]) -> set[tuple[str, str]]:
        """Return what is still wrong with these tasks."""
        return {finding.place for finding in self._look(list(mended), _always)[1]} if mended else set()

    def _look(self, task_ids: Sequence[str], read: Callable[[TaskData], bool]) -> tuple[list[TaskData], list[Finding]]:
        """Check each task once. `read` chooses those to read with their histories."""
        facts = self._inspector.look(task_ids)
        found = [finding for task in facts for finding in check_indexes(task, self._keys)]
        found += self._belongings.requests_of(facts)
        found += self._flaws(
            [task.task_id for task in facts if task.type == "hash" and not task.fields.stub and read(task)]
        )
        return facts, found

    def _flaws(self, task_ids: Sequence[str]) -> Iterator[Finding]:
        for part in batches(task_ids, READ_AT_ONCE):
            # Read hash and history in one transaction.
            with redis_errors(), self._redis.pipeline(transaction=True) as pipe:
                for task_id in part:
                    pipe.hgetall(self._keys.task(task_id))
                    pipe.lrange(self._keys.history(task_id), 0, -1)
                answers = pipe.execute(raise_on_error=False)
            for task_id, fields, history in zip(part, answers[::2], answers[1::2], strict=True):
                yield from validate_task(task_id, fields, history)

    def _in_sample(self, facts: TaskData) -> bool:
        self._met += 1
        chosen = facts.status in IN_PROGRESS or self._met % self.stride == 0
        self.read += chosen
        return chosen


def _always(_: TaskData) -> bool:
    return True
