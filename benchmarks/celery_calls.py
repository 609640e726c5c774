"""Prints how many short calls Celery finishes in a second, for `benchmarks.server --celery`.

    PYTHON benchmarks/celery_calls.py COUNT [OPTION OF REDIS…]

That Python needs celery[redis], and no dts. Celery has no batches, so one thread submits the calls one by one. There
are two worker processes that prefetch 64 calls each, and a Redis that by default saves nothing to disk.
"""

import os
import subprocess
import sys
import tempfile
import threading
import time
from contextlib import ExitStack
from importlib import import_module
from pathlib import Path

app = import_module("celery").Celery()
app.conf.update(worker_prefetch_multiplier=64, worker_disable_rate_limits=True)
WORKER = "-m celery -A celery_calls worker -c 2 --without-gossip --without-mingle --without-heartbeat"


def process_id() -> int:
    return os.getpid()


call = app.task(name="call")(process_id)


def rate(count: int) -> float:
    began = time.monotonic()
    ids = [call.delay().id for _ in range(count)]
    keys = list(map(app.backend.get_key_for_task, ids))
    while app.backend.client.exists(*keys) < count:
        assert time.monotonic() < began + 300, "Celery has not finished the calls"
        threading.Event().wait(0.02)
    return count / (time.monotonic() - began)


def main(count: int, *redis_options: str) -> None:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as running:
        socket = f"{folder}/redis.sock"
        os.environ.update(dict.fromkeys(("CELERY_BROKER_URL", "CELERY_RESULT_BACKEND"), f"redis+socket://{socket}"))
        redis = ["redis-server", "--port", "0", "--unixsocket", socket, "--save", "", "--dir", folder, *redis_options]
        for command in (redis, [sys.executable, *WORKER.split()]):
            process = subprocess.Popen(command, cwd=Path(__file__).parent, stdout=sys.stderr)
            running.enter_context(process)
            running.callback(process.terminate)
            threading.Event().wait(0.5)
        rate(16)
        sys.stdout.write(f"{rate(count)}\n")


if __name__ == "__main__":
    main(int(sys.argv[1]), *sys.argv[2:])
