"""Runs the tuned agent of stage 1 with these arguments, and counts its work for one plain command from a backlog.

The agent, its fence and its store are real. But no service has a thread, and the clock stands still. So each step of
the task runner does the same: it reports the last result, claims the next task and runs it.

`bytecodes` are the instructions that Python executes in the code of dts and in the methods that dataclasses generate.
The agent uses no control groups, because only some machines have them.
"""

import os
import sys
import time
from collections.abc import Callable
from contextlib import ExitStack
from types import CodeType
from typing import Any
from unittest.mock import patch

from benchmarks.counts import meter
from common.domain.status import Status
from common.domain.task import Submission
from common.executors import process
from common.executors.spawn import open_exit_fd
from common.process import running
from common.process.service import ServiceHost
from common.store.tasks import TaskStore
from stage1_mvp.__main__ import main
from stage1_mvp.agent.process import AgentProcess
from stage1_mvp.agent.running_tasks import RunningAttempt
from stage1_mvp.agent.tuning.thread_pool import ThreadPool

NAME = "a command in the agent"
WARM_UP = 3
REPEATS = 5
GENERATED = "<string>"
"""The file name of the methods that dataclasses generate."""


def count_bytecodes(work: Callable[[], object]) -> int:
    """Call `work`, and return how many bytecodes of dts it has executed."""
    executed: list[CodeType] = []
    monitoring = sys.monitoring
    tool = monitoring.PROFILER_ID
    monitoring.use_tool_id(tool, "counts")
    monitoring.register_callback(tool, monitoring.events.INSTRUCTION, lambda code, _: executed.append(code))
    monitoring.set_events(tool, monitoring.events.INSTRUCTION)
    try:
        work()
    finally:
        monitoring.free_tool_id(tool)
    own_files = {module.__file__ for name, module in sys.modules.items() if name.startswith(meter.PACKAGES)}
    return sum(code.co_filename == GENERATED or code.co_filename in own_files for code in executed)


def run_in_this_thread(pool: ThreadPool, attempts: list[RunningAttempt]) -> None:
    for attempt in attempts:
        pool._work(attempt)


def open_exit_fd_after_exit(pid: int) -> int | None:
    """Wait for the program first. The agent then always finds its exit and the end of its output in one poll."""
    os.waitid(os.P_PID, pid, os.WEXITED | os.WNOWAIT)
    return open_exit_fd(pid)


def measure_agent(create_boot: Callable[[], Any], _: running.Signals) -> None:
    now = time.monotonic()
    with ExitStack() as stack:
        stack.enter_context(patch.object(time, "monotonic", lambda: now))
        stack.enter_context(patch.object(ServiceHost, "start"))
        stack.enter_context(patch.object(ThreadPool, "submit", run_in_this_thread))
        stack.enter_context(patch.object(process, "open_exit_fd", open_exit_fd_after_exit))
        agent = create_boot()
        assert agent.begin(lambda _: True)
        stack.callback(agent.end)
        _measure_steps(agent)


def _measure_steps(agent: AgentProcess) -> None:
    agent.readiness.step()
    store = TaskStore(agent.resources.redis(), agent.resources.keys)
    steps = WARM_UP + 2 * REPEATS
    store.submit([Submission(content=["/bin/true"])] * (steps + 1), "counts", agent.resources.ids)
    step = agent.task_runner.step
    for _ in range(WARM_UP):
        step()
    first = meter.instructions()
    before = meter.instructions()
    cost_of_reading = before - first
    for _ in range(REPEATS):
        step()
    instructions = (meter.instructions() - before - cost_of_reading) // REPEATS
    bytecodes = min(count_bytecodes(step) for _ in range(REPEATS))
    # The last result waits for the next step.
    assert store.counts()[Status.SUCCESS] == steps - 1
    meter.record(NAME, bytecodes=bytecodes, instructions=instructions)


if __name__ == "__main__":
    with patch.object(running, "run", measure_agent):
        main()
