"""`dts agent`: lists agents, drains and resumes them."""

import json

import pytest

from common.domain.status import Answer
from common.store.assign import Assignment, Deferral
from common.store.leases import Leases
from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.conftest import Dts


def arrive(dts: Dts, name: str) -> Leases:
    leases = Leases(dts.place.redis, dts.place.store.keys)
    assert leases.take(name, "b", 60, {"slots": 4, "host": "here", "pid": 7, "version": "1.2.3"})
    return leases


def test_agents_are_listed_with_their_tasks_including_those_that_are_gone(dts: Dts) -> None:
    arrive(dts, "agent-1")
    arrive(dts, "agent-2").release("agent-2", "b")
    task_id = dts("submit", "true").stdout.strip()
    assert dts.place.store.assign([Assignment(task_id, "agent-1", "b")], "leader", 1)[0][0] is Answer.OK
    assert dts("agent", "list").stdout.splitlines() == [
        "agent-1\tlive\t1\t4\there\t7\tb\t1.2.3",
        "agent-2\tgone\t0\t\t\t\t\t",
    ]
    first, _ = json.loads(dts("agent", "list", "--json").stdout)["agents"]
    wanted = {
        "agent": "agent-1", "state": "live", "holds": 1, "slots": 4, "host": "here", "pid": "7", "boot": "b",
        "types": [], "labels": None, "seenOn": "here", "stopped": None,
    }  # fmt: skip
    assert wanted.items() <= first.items()


@pytest.mark.parametrize("dts", ["store"], indirect=True)
def test_a_drained_agent_is_marked_until_it_is_resumed(dts: Dts) -> None:
    arrive(dts, "agent-1")
    assert dts("agent", "drain", "agent-1").stdout == "agent-1\tdrained\n"
    assert dts("agent", "drain", "agent-1").stdout == "agent-1\tdrained before\n"
    assert dts("agent", "list").stdout.split("\t")[1] == "drained"
    assert dts("agent", "resume", "agent-1").stdout == "agent-1\tresumed\n"
    assert dts("agent", "list").stdout.split("\t")[1] == "live"


def test_quarantine_is_shown_and_can_be_ended(dts: Dts) -> None:
    arrive(dts, "agent-1")
    dts.place.store.quarantine("agent-1", 60, "leader")
    assert dts("agent", "list").stdout.split("\t")[1] == "quarantined"
    dts("agent", "resume", "agent-1")
    assert dts("agent", "list").stdout.split("\t")[1] == "live"


def test_an_unknown_agent_is_not_found(dts: Dts) -> None:
    arrive(dts, "agent-1")
    result = dts("agent", "drain", "agent-1", "agent-7")
    assert (result.exit_code, result.stdout) == (ExitCode.NOT_FOUND, "agent-1\tdrained\nagent-7\tnot found\n")
    assert dts.place.store.cordoned_agents() == {"agent-1": "drained"}


def test_a_task_without_a_matching_agent_is_submitted_with_a_warning_and_marked_in_lists(dts: Dts) -> None:
    assert Leases(dts.place.redis, dts.place.store.keys).take("agent-1", "b", 60, {"types": "SHELL,PYTHON"})
    done = dts("submit", "--type", "SQL", "select 1")
    assert done.exit_code == ExitCode.OK
    assert "can't be placed: no agent runs tasks of type SQL" in done.stderr
    task_id = done.stdout.strip()
    why = json.dumps({"because": "can't be placed: 1 run no SQL"})
    dts.place.store.defer([Deferral(task_id, why, 60)], "leader", 1)
    (shown,) = json.loads(dts("list", "--json").stdout)["tasks"]
    assert shown["waiting"] == "can't be placed: 1 run no SQL"


def test_a_misspelt_strategy_is_submitted_with_a_warning(dts: Dts) -> None:
    done = dts("submit", "--strategy", "roundrobin", "true")
    assert done.exit_code == ExitCode.OK
    assert "did you mean round-robin?" in done.stderr
    assert "strategy" not in dts("submit", "--strategy", "cheapest", "true").stderr
