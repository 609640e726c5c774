"""An agent frees the output of a task when it has ended. Its garbage collector runs too rarely for megabytes."""

import gc
import weakref
from collections.abc import Iterator
from typing import Any

import pytest

from common.domain.output import TaskOutput
from dts_tools.lab.until import until
from tests.stage5.agents.users.agents import Agent
from tests.stage5.agents.users.conftest import agent, groups  # noqa: F401

pytestmark = pytest.mark.needs("root")


@pytest.fixture
def outputs(monkeypatch: pytest.MonkeyPatch) -> Iterator[list[weakref.ref[TaskOutput]]]:
    written = []
    write = TaskOutput.write

    def noted_write(output: TaskOutput, data: bytes) -> None:
        written.append(weakref.ref(output))
        write(output, data)

    monkeypatch.setattr(TaskOutput, "write", noted_write)
    gc.disable()
    yield written
    gc.enable()


def test_no_kind_of_task_keeps_its_output(agent: Agent, outputs: list[weakref.ref[TaskOutput]]) -> None:  # noqa: F811
    call = {"content": "os:system", "type": "CALL", "args": ["echo a"]}
    script = {"content": "print(1); 1 / 0", "type": "PYTHON"}
    tasks: list[dict[str, Any]] = [{"content": "echo a"}, script, call, {**call, "reuse": True}]
    for task in tasks:
        outputs.clear()
        agent.run(**task)
        assert outputs, task
        until(lambda: not any(output() for output in outputs), within=10, what=f"the output of {task} to be freed")
