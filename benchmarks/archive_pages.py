"""Times whole pages of a real `dts server` on a generated year, for `python -m benchmarks.archive_year pages`."""

import math
import statistics
import tempfile
import threading
import time
from datetime import UTC, datetime, timedelta
from pathlib import Path

import urllib3

from tests.server.running import ServerProcess
from tests.stage5.console.login import log_in

ROUNDS = 3
CACHED = 5.1
"""The console keeps answers for up to five seconds. Each page is asked for after a longer pause."""
_MIDDLE = datetime.now(UTC) - timedelta(182)
PATHS = (
    "/jobs",
    "/jobs/health-check",
    "/jobs/etl",
    f"/jobs/sync-orders?day={_MIDDLE:%F}",
    "/overview",
    "/workflows",
    "/audit",
    "/tasks",
    f"/tasks?status=FAILED&cursor={_MIDDLE.timestamp():.0f}000:0",
    "/tasks?agent=old-worker",
    "/tasks?tag=customer=c42",
    "/tasks?search=backup",
    *(
        f"/tasks?grep={text}&quick=true"
        for text in ("processed", "connection+refused", "磁盘", "checksum+mismatch", "segfault")
    ),
)


def page_times(directory: Path) -> dict[str, float]:
    """Return the median milliseconds of each page; an error counts as infinite. A first round compiles templates."""
    times: dict[str, list[float]] = {path: [] for path in PATHS}
    with tempfile.TemporaryDirectory() as home, ServerProcess(Path(home), directory) as server:
        server.start("--no-agent")
        with urllib3.PoolManager(headers={"Cookie": log_in(server.url.removeprefix("http://"), server.token)}) as pool:
            for _ in range(ROUNDS + 1):
                threading.Event().wait(CACHED)
                for path in PATHS:
                    began = time.perf_counter()
                    status = pool.request("GET", server.url + path, redirect=False, retries=False).status
                    times[path].append(1000 * (time.perf_counter() - began) if status == 200 else math.inf)
        server.stop()
    return {path: statistics.median(own[1:]) for path, own in times.items()}
