"""An agent checks the trust of a task itself, whatever the scheduler has decided."""

from dataclasses import replace
from pathlib import Path

from common.domain.result import Reason
from common.features.stage5.trust import REFUSE, SANDBOX, Trust
from stage5_ops.agents.sandbox.wiring import TrustCheck
from tests.common.executors.conftest import Attempt, task_of
from tests.stage5.agents.users.agents import Agent


def test_an_agent_that_refuses_untrusted_tasks_runs_only_trusted_ones(tmp_path: Path) -> None:
    with Agent(tmp_path) as agent:
        for trusted, expected in ((False, (Reason.AGENT_ERROR, "")), (True, (None, "ran\n"))):
            task = replace(task_of("echo ran"), trust=Trust(trusted))
            attempt = Attempt(TrustCheck(agent.executors["SHELL"], REFUSE), task)
            assert (attempt.result().reason, attempt.log) == expected


def test_an_untrusted_task_does_not_run_if_the_sandbox_is_missing(tmp_path: Path) -> None:
    with Agent(tmp_path) as agent:
        task = replace(task_of("echo ran"), trust=Trust(False))
        attempt = Attempt(TrustCheck(agent.executors["SHELL"], SANDBOX), task)
        assert "this agent has no sandbox" in attempt.result().error
        assert attempt.log == ""
