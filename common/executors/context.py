"""The settings that all executors of an agent share."""

import os
import sys
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any

from common.contracts import Cancellation
from common.domain.needed import NeededResult
from common.domain.task import Task
from common.executors.containment.process_group import ProcessGroups
from common.executors.containment.process_trees import ProcessTrees
from common.executors.incomplete_inputs import IncompleteInput
from common.executors.needs import granted_results
from common.executors.progress.files import ProgressFiles
from common.executors.spawn import Sandbox
from common.executors.user import TaskUser


def _own_environment() -> Mapping[str, str]:
    return dict(os.environ)


@dataclass(frozen=True, slots=True)
class ReuseLimits:
    """When the workers of tasks with `reuse` are ended."""

    workers: int = 8
    """How many are kept for each user."""
    calls: int = 10_000
    """How many calls each runs."""
    growth: int = 256 << 20
    """By how many bytes its memory may grow after the first call of each function."""
    idle: float = 60.0
    """How many seconds it waits for a call."""
    task_memory: int | None = None
    """The agent's memory limit for each task, in bytes."""


@dataclass(frozen=True, slots=True)
class ExecutorContext:
    """Where and how an agent's tasks run. Times are in seconds."""

    work_dir: Path
    """The parent of the attempts' private directories; created if it is missing."""
    passthrough: tuple[str, ...] = ()
    """Names of the agent's environment variables that tasks inherit."""
    grace: float = 5.0
    """The time from TERM to KILL, after a timeout or a cancellation."""
    linger: float = 1.0
    """How long background processes may still run after the main process has ended."""
    python: str = sys.executable
    """The interpreter for PYTHON and CALL tasks."""
    preload: tuple[str, ...] = ()
    """Modules that are loaded before the first CALL task needs them."""
    warm_scripts: bool = True
    """Whether PYTHON scripts that name no interpreter are run by copies of a warm one."""
    boot: str = ""
    """The agent's boot id, which is new at each start."""
    environ: Mapping[str, str] = field(default_factory=_own_environment)
    """The agent's environment, from which tasks inherit a few variables."""
    enclosures: ProcessGroups = field(default_factory=ProcessTrees)
    """Creates the process group of each attempt."""
    needed: Callable[[Task], Sequence[NeededResult]] = granted_results
    """Returns the results for a task's $TASK_NEEDS; may raise Unavailable."""
    needed_files: Callable[[Task, Path, Cancellation], Sequence[IncompleteInput]] = lambda *_: ()
    """Stage 5 adds files to a filled $TASK_NEEDS. Returns the incomplete ones; may raise OSError."""
    user: TaskUser | None = None
    """The user of all its tasks, if that is not the agent's."""
    reuse: ReuseLimits = field(default_factory=ReuseLimits)
    worker_pools: dict[int | None, Any] = field(default_factory=dict, compare=False)
    """The WorkerPool of each uid. Copies of a context share them, so one limit holds in and outside sandboxes."""
    sandbox: Sandbox | None = None
    """Runs all its commands, if they must not run outside."""
    progress: ProgressFiles = field(default_factory=ProgressFiles, kw_only=True)
