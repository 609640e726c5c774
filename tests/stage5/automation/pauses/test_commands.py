"""Pauses in the terminal."""

import json

import pytest

from common.features.schedules.schedule import Schedule
from dts_tools.output.exit_codes import ExitCode
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.open_work.nights import NIGHTLY
from tests.stage5.automation.pauses.maintenance import OPS, Maintenance
from tests.tools.cli.conftest import Dts

__all__ = ["_api", "backend", "client", "dts"]


@pytest.fixture
def ops(backend: ApiBackend) -> Maintenance:
    found = Maintenance(backend.redis)
    found.nightly("sync")
    found.nightly("pay", after={"job": "sync"})
    found.put_flow("close", {"a": {"job": "pay"}})
    return found


def test_commands_show_a_pause_until_their_advice_ends_it(
    dts: Dts, ops: Maintenance, monkeypatch: pytest.MonkeyPatch
) -> None:
    # No task-manager scans for problems here.
    monkeypatch.setattr("stage5_ops.system.problems.commands._read_problems", lambda *_: {"problems": []})
    assert "2 paused by" in dts("job", "pause", "pay", "close", "--reason", "database upgrade").stderr
    assert dts("job", "list").stdout.count("paused") == 2
    assert "database upgrade" in dts("job", "get", "pay").stdout
    for command in ("run pay", "run close", "schedule run pay", "schedule resume pay", "status"):
        assert dts(*command.split()).stderr.count(": database upgrade") == 1, command
    assert json.loads(dts("status", "--json").stdout)["pauses"][0]["jobs"] == ["close", "pay"]
    status = dts("status").stderr
    assert "No problems" not in status
    advice = status.partition("  dts ")[2].partition("#")[0].split()
    assert "has ended for close, pay" in dts(*advice).stderr
    assert dts(*advice).exit_code == ExitCode.NOT_FOUND
    assert dts("job", "pause", "typo", "--reason", "x").exit_code == 2
    assert ops.listed() == []


def test_pausing_a_schedule_names_what_still_starts_its_job(dts: Dts, ops: Maintenance) -> None:
    ops.service.put_schedule("extra", Schedule.of({**NIGHTLY, "job": "pay"}), OPS)
    printed = dts("schedule", "pause", "pay").stderr
    for part in ("the schedule extra", "the end of sync", "a step of close", "dts job pause close pay --reason"):
        assert part in printed
    ops.pause("close", "pay")
    assert "warning" not in dts("schedule", "pause", "pay").stderr
