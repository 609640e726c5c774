"""Counts the instructions that each process of a stage needs for an empty task, from a backlog.

\b
DTS_TUNING=on python -m benchmarks.process_instructions --stage 3 --against HEAD

It needs valgrind and redis-server. The counts leave out the kernel. Under valgrind the processes are about thirty times
slower, so their periodic work counts more, and more still on a busy machine. Compare only runs on a quiet machine.
"""

import json
import os
import re
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path

import click
from redis import Redis

from common.clock import SystemClock
from common.domain.ids import IdGenerator
from common.domain.status import Status
from common.store.tasks import TaskStore
from dts_tools.bench.noop import TYPE, noops
from dts_tools.lab.stages import BUILT_IN
from dts_tools.lab.until import until

WARM_UP = 300
WITHIN = 900.0
FIRST_STAGE = {"agent": 1, "scheduler": 2, "manager": 3}
"""The first stage that has each role."""


@click.command(help=__doc__)
@click.option("--stage", type=click.IntRange(1, 5), default=1, show_default=True)
@click.option("--tasks", type=click.IntRange(1), default=2000, show_default=True)
@click.option("--slots", type=click.IntRange(1), default=16, show_default=True)
@click.option("--against", metavar="COMMIT", help="Also count for this commit.")
def main(stage: int, tasks: int, slots: int, against: str | None) -> None:
    with tempfile.TemporaryDirectory() as folder:
        counts = _count(stage, tasks, slots, Path(folder))
    for name, count in {**counts, "all": sum(counts.values())}.items():
        click.echo(f"{name:<12}{count // tasks:>12,}")
    if against:
        from tests.upgrade.releases import unpack

        click.echo(f"\nAt {against}:")
        with tempfile.TemporaryDirectory() as folder:
            # The commit runs its own copy of this file, which fits its names and signatures.
            source = unpack(against, Path(folder))
            script = source / "benchmarks/process_instructions.py"
            env = os.environ | {"PYTHONPATH": str(source)}
            options = [f"--stage={stage}", f"--tasks={tasks}", f"--slots={slots}"]
            subprocess.run([sys.executable, "-P", script, *options], env=env, check=True)


def _count(stage: int, tasks: int, slots: int, folder: Path) -> dict[str, int]:
    """Return the instructions that each process has needed for all tasks."""
    port = _free_port()
    env = os.environ | {
        "DTS_REDIS_URL": f"redis://127.0.0.1:{port}",
        "DTS_DURABILITY": "fast",
        "DTS_HOME": str(folder),
        "DTS_EXECUTORS": json.dumps({TYPE: "dts_tools.bench.noop:NoOp"}),
        "DTS_SLOTS": str(slots),
        "DTS_LOG_LEVEL": "warning",
        "DTS_LEASE": "120",
        "DTS_RPC_SECRET": "the secret of one benchmark",
        "PYTHONHASHSEED": "0",
    }
    redis = ["redis-server", "--bind", "127.0.0.1", "--port", str(port), "--save", "", "--dir", str(folder)]
    commands = {"redis": redis}
    for role, first_stage in FIRST_STAGE.items():
        if stage >= first_stage:
            commands[role] = [sys.executable, "-P", "-m", BUILT_IN[str(stage)], role]
    commands["agent"].append("--no-fence")
    with ExitStack() as stack:
        pids = {name: stack.enter_context(_counted(command, env, folder / name)) for name, command in commands.items()}
        until(lambda: _is_listening(port), WITHIN)
        store = TaskStore(Redis("127.0.0.1", port, decode_responses=True, socket_timeout=WITHIN))
        _run_tasks(store, WARM_UP)
        for pid in pids.values():
            _tell_callgrind(pid, "instrumentation", "on")
        _run_tasks(store, tasks)
        for pid in pids.values():
            _tell_callgrind(pid, "dump")
    return {name: _read_total(folder / f"{name}.1") for name in commands}


@contextmanager
def _counted(command: Sequence[str], env: Mapping[str, str], counts: Path) -> Iterator[int]:
    """Run a command under callgrind, which does not count yet. Yields its process id."""
    callgrind = ["valgrind", "-q", "--tool=callgrind", "--instr-atstart=no", f"--callgrind-out-file={counts}"]
    with subprocess.Popen([*callgrind, "--fair-sched=yes", *command], env=env, stdout=subprocess.DEVNULL) as process:
        try:
            yield process.pid
        finally:
            process.kill()


def _run_tasks(store: TaskStore, count: int) -> None:
    goal = store.counts()[Status.SUCCESS] + count
    store.submit(noops(count), "bench", IdGenerator(SystemClock()))
    until(lambda: store.counts()[Status.SUCCESS] == goal, WITHIN, every=0.5)


def _tell_callgrind(pid: int, *command: str) -> None:
    subprocess.run(["vgdb", f"--pid={pid}", "--max-invoke-ms=0", *command], capture_output=True, check=True)


def _read_total(counts: Path) -> int:
    return int(re.findall(r"^totals: (\d+)", counts.read_text(), re.MULTILINE)[0])


def _free_port() -> int:
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return int(listener.getsockname()[1])


def _is_listening(port: int) -> bool:
    with socket.socket() as connection:
        return connection.connect_ex(("127.0.0.1", port)) == 0


if __name__ == "__main__":
    main()
