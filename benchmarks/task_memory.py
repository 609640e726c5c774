"""Measures the Redis memory of waiting and final tasks: `python -m benchmarks.task_memory redis://127.0.0.1:6379/15`.

The database must be empty, and is emptied again.
"""

import sys

from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import Result
from common.domain.status import Status
from common.domain.task import Submission
from common.redis_client.connect import connect
from common.store.leases import Leases
from common.store.tasks import TaskStore

MANY = 10_000


def main(url: str) -> None:
    """Print the bytes per task while it waits, and after it has ended with 1 KB of output."""
    with connect(url) as client:
        if client.dbsize():
            raise SystemExit(f"{url} is not empty")
        try:
            measured(client)
        finally:
            client.flushdb()


def measured(client: Redis) -> None:
    store, ids = TaskStore(client), IdGenerator(SystemClock())
    before = used(client)
    for _ in range(MANY // 200):
        store.submit([Submission(type="SHELL", content="echo hello")] * 200, "measure", ids)
    waiting = used(client)
    Leases(client, store.keys).take("agent-1", "boot-1", 600, {"slots": MANY})
    result = Result(Status.SUCCESS, exit_code=0, output="x" * 1000, output_bytes=1000)
    while granted := store.claim("agent-1", "boot-1", 200):
        store.report([FinishedAttempt(task, result, LogChunk(task, 0, "x" * 1000)) for task in granted], "agent-1")
    ended = used(client)
    sys.stdout.write(
        f"waiting {(waiting - before) / MANY:.0f} bytes a task, ended {(ended - before) / MANY:.0f} "
        f"(1000 of them output in its hash, 1000 in its log), {MANY} tasks each\n"
    )


def used(client: Redis) -> int:
    return int(client.info("memory")["used_memory"])


if __name__ == "__main__":
    main(sys.argv[1])
