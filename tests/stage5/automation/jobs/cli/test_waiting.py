"""`dts logs`, `dts wait` and --wait treat tasks and workflows alike."""

import json

import pytest

from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.conftest import Dts
from tests.tools.cli.fake_agent import FakeAgent


def succeeds(dts: Dts, agent: FakeAgent, *outputs: str) -> None:
    for output in outputs:
        dts.clock.acts.extend([agent.takes, lambda output=output: agent.succeeds(output)])


def test_logs_prints_all_steps_until_one_has_failed(dts: Dts, agent: FakeAgent) -> None:
    run = dts("run", "release").stdout.strip()
    agent.takes()
    agent.succeeds("built\n")
    agent.takes()
    agent.prints("half a line")
    assert dts("logs", run).stdout == "build\tbuilt\ndeploy\thalf a line\n"
    assert [task["log"] for task in json.loads(dts("logs", run, "--json").stdout)["tasks"]] == [
        "built\n",
        "half a line",
    ]

    dts.clock.acts.append(agent.fails)
    followed = dts("logs", "-f", run)
    assert (followed.exit_code, followed.stdout) == (ExitCode.FAILED, "build\tbuilt\ndeploy\thalf a line\n")
    assert dts("logs", run).stdout == "half a line"


@pytest.mark.parametrize(("name", "printed"), [("release#1", "deploy\tnew\n"), ("release#1.deploy", "new\n")])
def test_a_retry_waits_and_prints_only_new_output(dts: Dts, agent: FakeAgent, name: str, printed: str) -> None:
    dts("run", "release")
    for end in (agent.succeeds, agent.fails):
        agent.takes()
        agent.prints("old\n")
        end()
    dts.clock.acts.append(lambda: dts.place.store.promote("test"))
    succeeds(dts, agent, "new\n")
    retried = dts("retry", name, "--wait")
    assert (retried.exit_code, retried.stdout) == (ExitCode.OK, printed)


def test_an_extra_run_of_a_schedule_is_waited_for(dts: Dts, agent: FakeAgent) -> None:
    dts("schedule", "add", "yearly", "--cron", "0 0 1 1 *", "date")
    succeeds(dts, agent, "today\n")
    assert dts("schedule", "run", "yearly", "--wait").stdout == "today\n"


def test_wait_fails_if_one_of_its_runs_did_not_succeed(dts: Dts, agent: FakeAgent) -> None:
    task, workflow = dts("submit", "date").stdout.strip(), dts("run", "release").stdout.strip()
    answers = json.loads(dts("cancel", task, workflow, "--json").stdout)
    assert answers == [{"taskId": task, "answer": "OK"}, {"workflowId": workflow, "answer": "OK"}]
    dts("retry", workflow)
    succeeds(dts, agent, "", "")
    assert dts("wait", task, workflow).exit_code == ExitCode.FAILED
    assert dts("wait", workflow).exit_code == ExitCode.OK


def test_cancelling_a_run_with_a_running_step_succeeds(dts: Dts, agent: FakeAgent) -> None:
    run = dts("run", "release").stdout.strip()
    agent.takes()
    cancelled = dts("cancel", run, "--json")
    assert (cancelled.exit_code, json.loads(cancelled.stdout)[0]["answer"]) == (ExitCode.OK, "REQUESTED")


def test_a_task_and_a_workflow_with_one_id_are_told_apart(dts: Dts) -> None:
    dts("submit", "--task-id", "sums", "date")
    dts("workflow", "submit", "-", "--id", "sums", stdin="tasks: {a: {content: date}}")
    assert "dts workflow cancel sums" in dts("cancel", "sums").stderr
    assert dts("workflow", "cancel", "sums").exit_code == ExitCode.OK
