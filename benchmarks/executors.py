"""Measures the processor time of a command, a Python script and a call: `python -m benchmarks.executors`."""

import contextlib
import cProfile
import pstats
import resource
import sys
import tempfile
import time
import uuid
from collections.abc import Callable
from dataclasses import replace
from functools import partial
from pathlib import Path

import psutil

from common.contracts import Executor
from common.domain.output import TaskOutput
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.executors.call import CallExecutor
from common.executors.containment.control_groups import ControlGroups
from common.executors.context import ExecutorContext
from common.executors.python_script import PythonScriptExecutor
from common.executors.shell import ShellExecutor
from common.executors.warm.interpreters import InterpreterManager
from dts_tools.lab.until import until
from stage1_mvp.agent.running_tasks import CancelToken

COUNT, ROUNDS = 100, 5
PARTS = {
    "start it in its control group, and wait for its end": ("launcher.py:launch",),
    "prepare its directory, and check it afterwards": ("directory.py:create", "directory.py:give_back"),
}
"""What the agent does for a command, and the functions that do it."""


def used(who: int) -> float:
    """Return the processor time of this process, or of its children, in microseconds."""
    usage = resource.getrusage(who)
    return 1e6 * (usage.ru_utime + usage.ru_stime)


def measured(run: Callable[[], None]) -> tuple[float, float]:
    """Return the processor time of one command: the agent's, and the program's."""
    before = used(resource.RUSAGE_SELF), used(resource.RUSAGE_CHILDREN)
    for _ in range(COUNT):
        run()
    return (
        (used(resource.RUSAGE_SELF) - before[0]) / COUNT,
        (used(resource.RUSAGE_CHILDREN) - before[1]) / COUNT,
    )


def shares(run: Callable[[], None]) -> dict[str, float]:
    """Return the share of each part in the agent's time."""
    profile = cProfile.Profile(time.process_time)
    profile.runcall(measured, run)
    stats = pstats.Stats(profile).stats  # type: ignore[attr-defined]
    whole = max(total for _, _, _, total, _ in stats.values())
    spent = {name: 0.0 for names in PARTS.values() for name in names}
    for (file, _, name), (_, _, _, total, _) in stats.items():
        if (known := f"{Path(file).name}:{name}") in spent:
            spent[known] += total
    return {part: sum(spent[name] for name in names) / whole for part, names in PARTS.items()}


def used_with(interpreters: InterpreterManager | None) -> float:
    """Return the processor time of this process, its children, and its warm interpreter with those that it forked."""
    current = interpreters and interpreters._current
    warm = sum(psutil.Process(current._process.pid).cpu_times()[:4]) if current else 0.0
    return used(resource.RUSAGE_SELF) + used(resource.RUSAGE_CHILDREN) + 1e6 * warm


def warm_cost(run: Callable[[], None], interpreters: InterpreterManager | None) -> float:
    """Return the processor time of one task, with that of its warm interpreter."""
    before = used_with(interpreters)
    for _ in range(COUNT):
        run()
    return (used_with(interpreters) - before) / COUNT


def run(executor: Executor, content: str | list[str], kind: str = "SHELL") -> None:
    """Run a task to its end."""
    task = Task(f"t-{uuid.uuid4().hex}", TaskSpec(type=kind, content=content), Status.RUNNING, attempt=1)
    cancelled = CancelToken()
    result = executor.run(task, cancelled, TaskOutput(1000))
    cancelled.close()
    assert result.status is Status.SUCCESS, result


def main() -> None:
    """Print the least time of all rounds, which other programs disturbed least."""
    process_groups = ControlGroups(f"test-{uuid.uuid4().hex[:12]}", None)
    process_groups.open()
    with contextlib.closing(process_groups), tempfile.TemporaryDirectory() as directory:
        context = ExecutorContext(Path(directory), enclosures=process_groups)
        true = partial(run, ShellExecutor(context), ["/bin/true"])
        agent, program = min(measured(true) for _ in range(ROUNDS))
        sys.stdout.write(f"/bin/true: {agent:.0f} µs of the agent, {program:.0f} µs of the program\n")
        for part, share in shares(true).items():
            sys.stdout.write(f"{share:4.0%}  {part}\n")
        new, warm = PythonScriptExecutor(replace(context, warm_scripts=False)), PythonScriptExecutor(context)
        run(warm, "pass")
        until(lambda: warm._warm and warm._warm._ready)
        calls = CallExecutor(context)
        call = partial(run, calls, "os:getpid", "CALL")
        call()
        kinds = {
            "an empty script in a new Python": (partial(run, new, "pass"), None),
            "an empty script in a copy of a warm one": (
                partial(run, warm, "pass"),
                warm._warm and warm._warm._interpreters,
            ),
            "a call of a function": (call, calls._interpreters),
        }
        for name, (one, interpreters) in kinds.items():
            sys.stdout.write(f"{name}: {min(warm_cost(one, interpreters) for _ in range(ROUNDS)):.0f} µs\n")
        warm.close()
        calls.close()


if __name__ == "__main__":
    main()
