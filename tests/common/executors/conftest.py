"""Runs tasks with real executors, and collects their results."""

import threading
import uuid
from collections.abc import Callable, Iterator
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import psutil
import pytest

from common.contracts import Executor
from common.domain.output import TaskOutput
from common.domain.result import Reason, Result
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.executors.containment.cgroups import hierarchies
from common.executors.containment.control_groups import ControlGroups
from common.executors.containment.process_group import ProcessGroups
from common.executors.containment.process_trees import ProcessTrees
from common.executors.context import ExecutorContext
from common.executors.directory import FREE_PREFIX, ShortPathLink
from common.executors.python_script import PythonScriptExecutor
from common.executors.shell import ShellExecutor
from dts_tools.lab.until import until
from stage1_mvp.agent.running_tasks import CancelToken
from tests.support.control_groups import enter, own_group

Content = str | list[str]


def task_of(content: Content, **spec: Any) -> Task:
    """Return a running task with a unique id, because its processes are searched on the whole machine."""
    return Task(
        task_id=f"t-{uuid.uuid4().hex[:12]}",
        spec=TaskSpec(content=content, **spec),
        status=Status.RUNNING,
        attempt=3,
        agent="agent-1",
        boot="boot-1",
    )


def alive(pid: int) -> bool:
    try:
        return psutil.Process(pid).status() != psutil.STATUS_ZOMBIE
    except psutil.NoSuchProcess:
        return False


def pid_in(file: Path) -> int:
    """Wait until a task has written its pid into `file`, and return it."""
    return int(until(lambda: file.exists() and file.read_text().strip(), what=f"a pid in {file}"))


def open_descriptors() -> int:
    """Return their number. It can fall at any time, when objects of earlier tests are freed."""
    return psutil.Process().num_fds()


@dataclass
class Attempt:
    """One attempt in its own thread."""

    executor: Executor
    task: Task
    cancelled: CancelToken = field(default_factory=CancelToken)
    _log: str = ""

    def __post_init__(self) -> None:
        self.output = TaskOutput(self.task.spec.output_limit)
        self._result: Result | None = None
        self._thread = threading.Thread(target=self._run)
        self._thread.start()

    def _run(self) -> None:
        self._result = self.executor.run(self.task, self.cancelled, self.output)

    def printed(self, text: str) -> None:
        """Wait until the task has printed `text`."""

        def seen() -> bool:
            self._log += self.output.drain()[1]
            return text in self._log

        until(seen, what=f"{text!r} in the output")

    def cancel(self, reason: Reason = Reason.CANCELLED) -> None:
        self.cancelled.set(reason)

    def result(self, within: float = 30.0) -> Result:
        self._thread.join(within)
        assert self._result is not None, "the attempt has not ended"
        self.cancelled.close()
        return self._result

    @property
    def log(self) -> str:
        self._log += self.output.drain()[1]
        return self._log + self.output.finish()[1]


def directories_in(work_dir: Path) -> list[str]:
    """Return the directories of attempts, without empty ones that wait for the next attempt."""
    found = [path for path in work_dir.iterdir() if not path.name.startswith("read-only-home.")]
    return [path.name for path in found if not (path.name.startswith(FREE_PREFIX) and not list(path.iterdir()))]


Start = Callable[..., Attempt]


def _can_make_groups() -> bool:
    return any(one.writable and one.supports_kill() for one in hierarchies())


@pytest.fixture
def groups() -> Iterator[ControlGroups]:
    """Move this process into its own control groups. An agent in them would take them for those of a dead boot."""
    with own_group() as group:
        enter(group)
        made = ControlGroups(f"test-{uuid.uuid4().hex[:12]}", None)
        made.open()
        yield made
        made.close()


with_each_group_kind = pytest.mark.parametrize(
    "process_groups", [pytest.param("groups", marks=pytest.mark.needs("control groups")), "trees"], indirect=True
)
"""For tests of how processes start and end: both ways to contain them."""


@pytest.fixture
def process_groups(request: pytest.FixtureRequest) -> ProcessGroups:
    with_groups = getattr(request, "param", "trees") == "groups"
    made: ProcessGroups = request.getfixturevalue("groups") if with_groups else ProcessTrees()
    return made


@pytest.fixture
def context(tmp_path: Path, process_groups: ProcessGroups) -> Iterator[ExecutorContext]:
    path = {"PATH": "/usr/local/bin:/usr/bin:/bin"}
    yield ExecutorContext(
        tmp_path / "work", environ=path, grace=0.3, linger=0.2, enclosures=process_groups, warm_scripts=False
    )
    ShortPathLink(tmp_path / "work").remove()


@pytest.fixture
def start(context: ExecutorContext) -> Iterator[Start]:
    """Starts an attempt of a SHELL task: `start(content, settings={…}, **spec)`. It is ended after the test."""
    attempts: list[Attempt] = []

    def begin(
        content: Content, *, python: bool = False, settings: dict[str, Any] | None = None, **spec: Any
    ) -> Attempt:
        settled = replace(context, **settings or {})
        executor: Executor = PythonScriptExecutor(settled) if python else ShellExecutor(settled)
        attempts.append(Attempt(executor, task_of(content, **spec)))
        return attempts[-1]

    yield begin
    for attempt in attempts:
        attempt.cancel()
        attempt.result()
