"""The adapter for dts in a harness that compares task queues on one Redis (see docs/performance.md).

    eval "$(dts infra env)"; unset DTS_REDIS_URL          # after `dts infra up -d`: stages 2 to 4 use these servers
    python3 bench.py noop --only huey dts --rounds 3 --project /path/to/dts/.venv/bin/python /path/to/dts/benchmarks
    python3 bench.py latency --only huey rq dts …         # also bulk, stream, argv

A variant is a<agents>s<slots>, like a2s128. A `q` at the end means that agents log only warnings. `t<stage>` before it
selects a later stage, as in t3a2s128q; then a scheduler and, from stage 3 on, a task-manager run, too. ZooKeeper and
Kafka are used if DTS_ZOOKEEPER and DTS_KAFKA are set (`eval "$(dts infra env)"`). Everything else is unchanged: the
store's own submit, and the executor of SHELL. Each task writes the harness's record of its execution. A no-op stands
for a Python function. It runs in the agent; with an `f` at the end of the variant, in a process of its own; with
an `r`, as a CALL task with `reuse`.
"""

import json
import os
import re
import tempfile
import time
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import bodies  # type: ignore[import-not-found]  # the harness'
from redis import Redis

from common.clock import SystemClock
from common.contracts import Cancellation, Output
from common.domain.ids import IdGenerator
from common.domain.result import Result, success
from common.domain.status import Status
from common.domain.task import Submission, Task
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from common.redis_client.connect import connect
from common.store.keys import Keys
from common.store.tasks import TaskStore

PLAN = {
    "noop": [
        ["a3s200q", ["noop", "--n", "50000", "--bulk"]],
        ["t3a2s512q", ["noop", "--n", "30000", "--bulk"]],
        ["t4a1s512q", ["noop", "--n", "30000", "--bulk"]],
        ["a2s4qf", ["noop", "--n", "2000"]],
        ["a2s4qr", ["noop", "--n", "20000", "--bulk"]],
        ["a1s32qr", ["noop", "--n", "20000", "--bulk"]],
    ],
    "bulk": [["a2s128q", ["noop", "--n", "50000", "--bulk"]]],
    "stream": [["a2s128q", ["stream", "--n", "20000", "--bulk"]]],
    "aof": [["a2s128q", ["noop", "--n", "50000"]]],
    "argv": [["a1s4", ["argv", "--n", "2000"]], ["a2s8q", ["argv", "--n", "2000"]]],
    "shell": [["a1s4", ["shell", "--n", "2000"]], ["a2s4q", ["shell", "--n", "2000"]]],
    "latency": [
        ["a1s4", ["latency", "--n", "1000", "--own", "200"]],
        ["a1s4q", ["latency", "--n", "1000", "--own", "200"]],
        ["t2a2s4", ["latency", "--n", "1000", "--own", "200"]],
        ["t3a2s4", ["latency", "--n", "1000", "--own", "200"]],
        ["t4a2s4", ["latency", "--n", "1000", "--own", "200"]],
    ],
    # In stage 1, the tasks of a killed agent wait until it is started again.
    "kill": [["a1s4", ["kill", "--n", "500", "--timeout", "60"]]],
}
COMMANDS: dict[str, str | list[str]] = {"argv": ["/bin/true"], "shell": "/bin/true"}

_variant = re.fullmatch(r"(?:t(\d))?a(\d+)s(\d+)(q?)([fr]?)", bodies.VARIANT)
AGENTS, SLOTS, QUIET = (int(_variant[2]), int(_variant[3]), bool(_variant[4])) if _variant else (1, 4, False)
STAGE = int(_variant[1] or 1) if _variant else 1
FORKS, REUSE = (bool(_variant and _variant[5] == letter) for letter in "fr")
PACKAGES = {1: "stage1_mvp", 2: "stage2_zk", 3: "stage3_kafka", 4: "stage4_api"}
# The harness imports this module before it starts the agents, so that they inherit these variables.
os.environ |= {
    "DTS_REDIS_URL": bodies.URL,
    "DTS_TUNING": "on",
    "DTS_SLOTS": str(SLOTS),
    "DTS_HOME": str(Path(tempfile.gettempdir(), "dts-peer")),
    "DTS_EXECUTORS": json.dumps({name: f"{__name__}:{name}" for name in ("INSIDE", "RECORDED")}),
    "DTS_ENV_PASSTHROUGH": "PEER_LOG,PEER_REDIS_URL,PEER_VARIANT",
    # Celery's workers import the functions once, too.
    "DTS_PRELOAD": "bodies" if FORKS else "",
    "DTS_LOG_LEVEL": "warning" if QUIET else "info",
    "DTS_RPC_SECRET": "of one run",
}
store = TaskStore(connect(bodies.URL))
ids = IdGenerator(SystemClock())


class INSIDE:
    """Calls a Python function with arguments. The return value is the task's output."""

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        value = getattr(bodies, task.spec.name)(*json.loads(str(task.spec.content)))
        output.write(str(value).encode())
        return success()


class RECORDED:
    """Runs a command like SHELL."""

    def __init__(self, context: ExecutorContext) -> None:
        self._shell = ShellExecutor(context)

    def run(self, task: Task, cancelled: Cancellation, output: Output) -> Result:
        begun = time.monotonic_ns()
        result = self._shell.run(task, cancelled, output)
        bodies.record(int(task.spec.name), begun, time.monotonic_ns())
        return result


def bench_nodes() -> list[list[list[str]]]:
    others = [_role("scheduler", 0)] if STAGE > 1 else []
    others += [_role("manager", 0)] if STAGE > 2 else []
    return [*([others] if others else []), *([_role("agent", number)] for number in range(AGENTS))]


def kill_node(number: int) -> list[list[str]]:
    return [_role("agent", number)]


def submit(kind: str, *args: Any) -> str:
    return submit_many(kind, [args])[0]


def submit_many(kind: str, argslist: Sequence[Sequence[Any]]) -> list[str]:
    return [made.task_id for made in store.submit((_submission(kind, args) for args in argslist), "bench", ids)]


def probe(task_id: str) -> tuple[tuple[str, ...], bytes]:
    return ("HGET", store.keys.task(task_id), "status"), b"SUCCESS"


def wait(task_id: str) -> int | None:
    """Wait for the task's result: the return value of a function, or the exit code of a command."""
    while True:
        task = store.get(task_id)
        if task and task.status.final and task.result:
            result = task.result
            return result.exit_code if task.spec.type == "RECORDED" else int(result.returned_json or result.output)
        time.sleep(0.001)  # noqa: TID251  as all adapters of the harness do


def stuck(redis: Redis) -> dict[str, int]:
    keys = Keys()
    return {"pending": redis.zcard(keys.pending), "running": redis.zcard(keys.index(Status.RUNNING))}


def _role(role: str, number: int) -> list[str]:
    return ["python", "-m", PACKAGES[STAGE], role, "--id", f"{role}-{number}"]


def _submission(kind: str, args: Sequence[Any]) -> Submission:
    if kind in COMMANDS:
        return Submission(type="RECORDED", name=str(args[0]), content=COMMANDS[kind])
    if FORKS or REUSE:
        return Submission(type="CALL", content=f"bodies:{kind}", args=list(args), reuse=REUSE)
    return Submission(type="INSIDE", name=kind, content=json.dumps(args))
