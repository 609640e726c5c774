"""A console that has been open for a while, on a simulated system, for the pictures in docs/console.md."""

import json
import random
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from math import sin
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.result import Reason, failure
from common.domain.status import Status
from common.process.settings import Settings
from dts_tools.lab.profile import Profile
from dts_tools.lab.servers.redis import redis_binary
from dts_tools.lab.until import until
from tests.servers import RedisProcess
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, StubOverviewService
from tests.stage5.console.sample_schedules import add_sample_schedules
from tests.stage5.job_pages.sample_jobs import add_sample_jobs

AGENTS = ("agent-1", "agent-2", "agent-3", "agent-4")
WORK = (
    ("thumbnails", "convert photos/*.jpg -resize 320x320 thumbs/"),
    ("nightly-report", "python report.py --day yesterday"),
    ("sync-catalogue", "rsync -a catalogue/ mirror:/srv/catalogue/"),
    ("rebuild-index", "python -m search.rebuild --shard 3"),
    ("send-invoices", "invoices send --month 11"),
)


class SampleService(StubOverviewService):
    """A service with simulated schedulers and loads."""

    def overview(self) -> dict[str, Any]:
        seen = super().overview()
        for number, agent in enumerate(seen["agents"]):
            cpu = min(1.0, 0.12 + 0.16 * agent["holds"] + 0.05 * number)
            agent["load"] = {
                "running": min(4, agent["holds"]),
                "cpu": cpu,
                "memory": 0.3 + 0.09 * number,
                "age": 0.2 + 0.17 * number,
            }
            agent["host"] = f"node-{number + 1}"
        host = {"boot": None, "host": "node-1", "pid": 4211, "url": None}
        return seen | {
            "leader": {"scheduler": "scheduler-1", "epoch": 8589934721},
            "schedulers": [{"name": f"scheduler-{n}", **host} for n in (1, 2)],
            "managers": [{"name": f"manager-{n}", "address": f"10.0.0.{n}:7000", **host} for n in (1, 2)],
            "apis": [{"name": "api-1", **host, "url": "http://10.0.0.1:8080"}],
            "traffic": [{"name": "task-status-update-topic", "waiting": 3, "sent": 48210}],
            "letters": [],
            "problems": {"problems": [], "checkedAt": None, "hasReceiver": True},
            "health": [
                {"name": "store", "kind": "Redis", "ok": True, "took": 0.001, "why": "", "version": "7.0.15"},
                {"name": "registry", "kind": "ZooKeeper", "ok": True, "took": 0.004, "why": ""},
                {"name": "bus", "kind": "Kafka", "ok": True, "took": 0.012, "why": ""},
            ],
        }


def work(backend: ConsoleBackend, ended: threading.Event) -> None:
    """Submit, run and end tasks at a varying rate."""
    chance, number, held = random.Random(7), 0, []
    # Later changes only show that the pages are live.
    while not ended.wait(0.05 if number < 400 else 0.5):
        wave = 2 + 2 * chance.random() * (1 + (number // 90) % 3)
        for _ in range(int(wave)):
            number += 1
            name, content = chance.choice(WORK)
            backend.submit(f"{name}-{number:05}", content, name=name, tags={"team": chance.choice(("blue", "red"))})
            if chance.random() < 0.96:
                held.append(backend.run(f"{name}-{number:05}", chance.choice(AGENTS[:3])))
        while len(held) > 7:
            one = held.pop(chance.randrange(len(held)))
            bad = chance.random() < 0.06
            failed = failure(Reason.EXIT_CODE, "exit code 75", exit_code=75)
            backend.ends(one, replace(failed, output="HTTP 503 from payments\n") if bad else None, "done\n")


def a_day_of_metrics(backend: ConsoleBackend) -> None:
    """Store figures as task-managers do in a day."""
    chance, now = random.Random(3), int(time.time()) // 60 * 60
    for number in range(1440):
        wave = 1 + sin(number / 230) + 0.3 * chance.random()
        counts = {"PENDING": int(12 * wave**3), "RUNNING": int(9 * min(1, wave)), "SUCCESS": int(140 * wave)}
        counts |= {"FAILED": int(6 * chance.random() ** 4 * wave * (1 + 4 * (600 < number < 640))), "CANCELLED": 0}
        backend.redis.hset(backend.keys.figures, str(now - 60 * number), json.dumps(counts))


def a_task_worth_seeing(backend: ConsoleBackend) -> str:
    """Create a task that failed, lost its agent, and runs a third time."""
    task = backend.submit(
        "reindex-2026-11-28", "python -m search.rebuild --all", name="reindex", retries=3, retry_delay=0
    )
    first = backend.run(task, "agent-2")
    backend.prints(first, "shard 1 of 4 …\n")
    threading.Event().wait(1.5)
    backend.ends(first, failure(Reason.EXIT_CODE, "exit code 75", exit_code=75), "shard 2 is locked, later again\n", 17)
    backend.store.promote("leader")
    threading.Event().wait(0.6)
    second = backend.run(task, "agent-1")
    threading.Event().wait(1.2)
    backend.ends(second, failure(Reason.TIMEOUT, "ran into its time limit of 60 s"), "shard 1 of 4 …\n")
    backend.store.promote("leader")
    held = {"agent-3": "1/4 busy 31%", "agent-1": "2/4 busy 44%", "agent-2": "3/4 busy 61%"}
    why = {"strategy": "least-load", "because": "load 1/4, the lowest", "candidates": held}
    third = backend.run(task, "agent-3", json.dumps(why))
    lines = [f"{time.strftime('%H:%M:%S')} shard {n} of 4: {n * 12_417:,} documents\n" for n in (1, 2, 3)]
    backend.prints(third, "".join(lines))
    return task


@contextmanager
def sample_console() -> Iterator[tuple[str, str]]:
    """Run a console that has been open for a while. Yields its address, and an interesting task."""
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(TemporaryDirectory()))
        redis = RedisProcess("embedded", redis_binary(Profile.EMBEDDED), directory)
        redis.start()
        cleanup.callback(redis.kill)
        backend = ConsoleBackend(redis.client())
        backend.service = SampleService(backend.store, IdGenerator(SystemClock()))
        for agent in AGENTS:
            backend.agent(agent)
        backend.service.drain("agent-4", "api-1/mia")
        api = ConsoleApp(backend.service, Settings.load({}, api="api-1", api_listen="127.0.0.1:0"))
        cleanup.callback(api.close)
        a_day_of_metrics(backend)
        add_sample_schedules(backend)
        add_sample_jobs(backend)
        ended = threading.Event()
        worker = threading.Thread(target=work, args=(backend, ended))
        worker.start()
        cleanup.callback(worker.join)
        cleanup.callback(ended.set)
        until(lambda: backend.store.counts()[Status.FAILED] >= 6, 60, what="some failures")
        yield api.serve(), a_task_worth_seeing(backend)
