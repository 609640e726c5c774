"""Measures the cost of waiting for a replica: `python -m benchmarks.replication`, on its own servers.

Both servers run on this machine. Between machines, add the time of one round trip.
"""

import sys
import tempfile
import time
from pathlib import Path

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.task import Submission
from common.redis_client.connect import connect
from common.store.tasks import TaskStore
from dts_tools.lab.profile import Profile
from dts_tools.lab.servers.redis import redis_binary
from tests.support.sentinels import DURABLE, sentinel_group

MANY, ROUNDS = 400, 3


def main() -> None:
    """Print the median and the 99th percentile of single submissions, with and without waiting for a replica."""
    with (
        tempfile.TemporaryDirectory() as directory,
        sentinel_group(redis_binary(Profile.REAL), Path(directory), *DURABLE) as pair,
    ):
        for _ in range(ROUNDS):
            for words, url in (("the master alone", pair.url), ("and a replica", f"{pair.url}?replicas=1")):
                times = sorted(_timed(url))
                sys.stdout.write(f"{words}: p50 {times[MANY // 2]:.2f} ms, p99 {times[MANY * 99 // 100]:.2f} ms\n")


def _timed(url: str) -> list[float]:
    taken = []
    with connect(url) as client:
        store, ids = TaskStore(client), IdGenerator(SystemClock())
        for _ in range(MANY):
            began = time.perf_counter()
            store.submit([Submission(type="SHELL", content="true")], "measure", ids)
            taken.append((time.perf_counter() - began) * 1000)
    return taken


if __name__ == "__main__":
    main()
