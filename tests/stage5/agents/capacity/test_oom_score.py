"""The kernel kills tasks before their agent, however they were started."""

from pathlib import Path
from typing import Any

import pytest

from common.domain.status import Status
from tests.stage5.agents.sandbox.conftest import SandboxAgent
from tests.stage5.agents.users.agents import Agent
from tests.stage5.agents.users.conftest import agent, groups  # noqa: F401

pytestmark = pytest.mark.needs("root")

AWAIT_SCORE = "until grep -qx 1000 /proc/self/oom_score_adj; do sleep 0.01; done"
WITH_EARLY_CHILDREN = f"( ({AWAIT_SCORE}) & setsid sh -c '{AWAIT_SCORE}' & ) | cat; {AWAIT_SCORE}"
"""It ends when its shell, an orphan and a daemon have the score."""


def test_all_kinds_of_tasks_get_the_highest_score(agent: Agent) -> None:  # noqa: F811
    own = Path("/proc/self/oom_score_adj").read_text()
    call = {"content": "os:system", "type": "CALL", "args": [WITH_EARLY_CHILDREN]}
    script = {"content": f"import os; os.system({WITH_EARLY_CHILDREN!r})", "type": "PYTHON"}
    tasks: list[dict[str, Any]] = [{"content": WITH_EARLY_CHILDREN}, script, call, {**call, "reuse": True}]
    for task in tasks:
        assert agent.run(**task, timeout=20)[0].status is Status.SUCCESS, task
    assert Path("/proc/self/oom_score_adj").read_text() == own


def test_children_that_were_forked_too_early_get_it_later(agent: Agent, monkeypatch: pytest.MonkeyPatch) -> None:  # noqa: F811
    monkeypatch.setattr("common.executors.spawn.raise_oom_score", lambda _: False)
    assert agent.run(WITH_EARLY_CHILDREN, timeout=20)[0].status is Status.SUCCESS


@pytest.mark.needs("bwrap")
def test_a_task_in_a_sandbox_gets_it(tmp_path: Path) -> None:
    with SandboxAgent(tmp_path) as sandboxed:
        assert sandboxed.run(WITH_EARLY_CHILDREN, timeout=20)[0].status is Status.SUCCESS
