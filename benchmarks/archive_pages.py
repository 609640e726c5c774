"""Times whole pages of a real `dts server` on a generated year, for `python -m benchmarks.archive_year pages`."""

import math
import re
import statistics
import tempfile
import threading
import time
from datetime import UTC, datetime, timedelta
from functools import partial
from pathlib import Path

import urllib3

from dts_tools.lab.until import until
from tests.stage5.console.login import log_in
from tests.stage5.hosting.server.running import ServerProcess

ROUNDS = 3
CACHED = 5.1
"""The console keeps answers for up to five seconds. Each page is asked for after a longer pause."""
_MIDDLE = datetime.now(UTC) - timedelta(182)
PATHS = (
    "/",
    "/jobs",
    "/jobs?search=tenant-19",
    "/jobs?failing=true",
    "/jobs/health-check",
    "/jobs/etl",
    f"/jobs/sync-orders?day={_MIDDLE:%F}",
    "/agents",
    "/system",
    "/new-job",
    "/workflows",
    "/audit",
    "/runs",
    "/runs?steps=true",
    "/runs?job=etl",
    "/runs?status=RUNNING",
    f"/runs?status=FAILED&cursor={_MIDDLE.timestamp():.0f}000:0",
    "/runs?agent=old-worker",
    "/runs?tag=customer=c42",
    "/runs?search=backup",
    *(
        f"/runs?grep={text}&quick=true"
        for text in ("processed", "connection+refused", "磁盘", "checksum+mismatch", "segfault")
    ),
)
NEWEST = {"a run of etl": "/runs?job=etl", "a run of deploy": "/runs?job=deploy"}
"""The pages of runs, each with the list that begins with it."""


def page_times(directory: Path) -> dict[str, float]:
    """Return the median milliseconds of each page; an error counts as infinite. A first round compiles templates."""
    times: dict[str, list[float]] = {path: [] for path in (*PATHS, *NEWEST)}
    with tempfile.TemporaryDirectory() as home, ServerProcess(Path(home), directory) as server:
        server.start("--no-agent")
        with urllib3.PoolManager(headers={"Cookie": log_in(server.url.removeprefix("http://"), server.token)}) as pool:
            paths = {path: path for path in PATHS}
            for name, path in NEWEST.items():
                # The archive is opened after the start.
                paths[name] = until(partial(_links_to_runs, pool, server.url + path), within=60, every=1)[0]
            for _ in range(ROUNDS + 1):
                threading.Event().wait(CACHED)
                for name, path in paths.items():
                    began = time.perf_counter()
                    status = pool.request("GET", server.url + path, redirect=False, retries=False).status
                    times[name].append(1000 * (time.perf_counter() - began) if status == 200 else math.inf)
        server.stop()
    return {path: statistics.median(own[1:]) for path, own in times.items()}


def _links_to_runs(pool: urllib3.PoolManager, url: str) -> list[str]:
    return re.findall('<th scope="row"><a href="([^"]+)"', pool.request("GET", url).data.decode())
