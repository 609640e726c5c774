"""A console with a day of simulated runs, for the pictures in docs/console.md."""

import time
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import replace
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.result import success
from common.features.schedules.schedule import Schedule
from common.process.settings import Settings
from common.text.timestamps import from_ms
from dts_tools.lab.profile import Profile
from dts_tools.lab.servers.redis import redis_binary
from stage5_ops.base.job_keys import JobKeys
from tests.stage5.automation.jobs.console.sample_jobs import OTHERS, RELEASE, put, start
from tests.stage5.console.conftest import ConsoleApp, ConsoleBackend, StubOverviewService
from tests.stage5.console.sample_schedules import failed
from tests.support.servers import RedisProcess

MACHINES = {"db1": "db", "web1": "web", "web2": "web", "web3": "web"}
DAY = 86_400


class SampleService(StubOverviewService):
    """The service of a system that has a leader and no problems."""

    def overview(self) -> dict[str, Any]:
        return super().overview() | {
            "leader": {"scheduler": "scheduler-1", "epoch": 1},
            "problems": {"problems": [], "checkedAt": None, "hasReceiver": True},
        }


def backdate(backend: ConsoleBackend, job_id: str, task_id: str, began: int, seconds: int) -> None:
    """Move an ended run into the past."""
    first, last, key = began * 1000, (began + seconds) * 1000, backend.keys.task(task_id)
    for field, at in {"createdAt": first, "startedAt": first, "finishedAt": last, "updatedAt": last}.items():
        backend.redis.hset(key, field, from_ms(at))
    for index in backend.keys.indexes:
        backend.redis.zadd(index, {task_id: last}, xx=True)
    backend.redis.zadd(JobKeys(backend.keys).runs(job_id), {f"task:{task_id}": first})


def add_scheduled_jobs(backend: ConsoleBackend) -> None:
    """Create jobs with runs at their times: the last ten of 75 days, and all of the last day."""
    now = int(time.time())
    for number, (job_id, description, cron, results) in enumerate(OTHERS):
        if not cron:
            continue
        machine = list(MACHINES)[number % len(MACHINES)]
        task = {"content": "true", "labels": {"role": MACHINES[machine]}}
        put(backend, job_id, {"description": description, "task": task, "schedule": {"cron": cron}})
        timing, times = Schedule.of({"cron": cron, "task": task}).timing, [now - 75 * DAY]
        seconds = 3000 if job_id.startswith("backup") else 200
        while (following := timing.next(times[-1])) and following + seconds < now:
            times.append(following)
        times = [at for at in times[1:] if at > now - DAY or at in times[-10:]]
        for at, sign in zip(times, results.rjust(len(times), "+"), strict=False):
            held = backend.run(start(backend, job_id), machine)
            backend.ends(held, failed(3, "HTTP 503 from the supplier\n") if sign == "-" else None)
            backdate(backend, job_id, held.task_id, at, seconds)


def release(backend: ConsoleBackend, version: str, full_disk: str = "") -> None:
    """Roll out a version. It fails on the machine `full_disk`."""
    run = start(backend, "release", version=version)
    steps = {"build": "db1", "install.0": "web1", "install.1": "web2", "install.2": "web3", "announce": "db1"}
    for step, machine in steps.items():
        output = "".join(f"unpacking shop-{version}, part {part} of 60\n" for part in range(1, 43))
        if machine == full_disk:
            output += "tar: shop: No space left on device\n"
        if not (full_disk and step == "announce"):
            result = failed(2, output) if machine == full_disk else success(output)
            backend.ends(backend.run(f"{run}.{step}", machine), replace(result, output_bytes=len(output)), output)
        backend.store.promote("leader")


@contextmanager
def sample_console() -> Iterator[str]:
    """Run the console, and yield its address."""
    with ExitStack() as cleanup:
        directory = Path(cleanup.enter_context(TemporaryDirectory()))
        redis = RedisProcess("embedded", redis_binary(Profile.EMBEDDED), directory)
        redis.start()
        cleanup.callback(redis.kill)
        backend = ConsoleBackend(redis.client())
        backend.service = SampleService(backend.store, IdGenerator(SystemClock()))
        for machine in MACHINES:
            backend.agent(machine)
        api = ConsoleApp(backend.service, Settings.load({}, api="api-1", api_listen="127.0.0.1:0"))
        cleanup.callback(api.close)
        add_scheduled_jobs(backend)
        steps = {
            "build": {"content": "make dist"},
            "install": {
                "content": './install "$PARAM_VERSION"',
                "needs": ["build"],
                "onEach": ["web1", "web2", "web3"],
            },
            "announce": {"content": "./announce", "needs": ["install"]},
        }
        put(backend, "release", RELEASE | {"workflow": {"tasks": steps}})
        release(backend, "1.4.1")
        release(backend, "1.4.2", full_disk="web2")
        yield api.serve()
