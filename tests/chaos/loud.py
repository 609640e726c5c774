"""Tasks that print more than their limit, so that faults meet live tails."""

from collections.abc import Iterator, Sequence

from common.domain.status import Status
from common.store.tasks import TaskStore
from tests.support.loud_attempt import position_reached

HOLDS = "a cut log has only printed bytes, each in its place, and marks what it leaves out"
OUTPUT_LIMIT = 1024
COUNT = "seq 200; sleep 1; seq 201 250; sleep 1; seq 251 2000"
PRINTED = "".join(f"{number}\n" for number in range(1, 2001)).encode()


def log_problems(store: TaskStore, task_ids: Sequence[str]) -> Iterator[str]:
    """Check all attempts of ended tasks that ran COUNT."""
    for task in filter(None, store.get_many(list(task_ids))):
        if store.redis.exists(f"{store.keys.task(task.task_id)}:tail"):
            yield f"{task.task_id} has ended, and still has a live tail"
        for attempt in range(1, task.attempt + 1):
            log = store.read_log(task.task_id, attempt).data
            reached = position_reached(log, PRINTED)
            succeeded = attempt == task.attempt and task.status is Status.SUCCESS
            if reached is None or (succeeded and reached != len(PRINTED)):
                yield f"attempt {attempt} of {task.task_id} has a wrong log: {log!r}"
