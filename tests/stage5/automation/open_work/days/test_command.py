"""`dts job days` and its route."""

import json

import click
import pytest

from dts_tools.output.exit_codes import ExitCode
from stage5_ops.automation.open_work.days import terminal
from tests.client.backend import ApiBackend
from tests.stage5.automation.jobs.cli.conftest import _api, backend, client, dts
from tests.stage5.automation.jobs.flows.stepped import ANN
from tests.stage5.automation.open_work.days.june import June, june
from tests.stage5.automation.open_work.nights import DAY, SAME_DAY
from tests.tools.cli.conftest import Dts

pytestmark = pytest.mark.long

__all__ = ["_api", "backend", "client", "dts"]

UNTIL = "--until", june(3)


@pytest.fixture(autouse=True)
def month(backend: ApiBackend) -> June:
    found = June(backend.redis)
    found.nightly("pay", params=DAY)
    found.follower("mail", "pay", SAME_DAY, params=DAY)
    found.nightly("sync")
    found.succeed("pay", 1)
    found.fail("pay", june(2))
    found.service.cancel([found.fire("pay", june(3))], ANN)
    return found


def test_it_draws_the_table_and_names_the_command_that_repairs(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(terminal, "on_terminal", lambda: True)
    shown = dts("job", "days", "pay", *UNTIL)

    lines = click.unstyle(shown.stdout).splitlines()
    assert [line.split()[-3:] for line in lines[1:4]] == [["01", "02", "03"], ["✓", "✗", "✗"], ["✓", "✗", "✗"]]
    assert lines[3].startswith("  mail")
    assert "✗ open" in lines[4]
    assert f"pay: {june(2)} failed; {june(3)} cancelled" in shown.stderr
    command = shown.stderr.partition("To repair them: dts ")[2].split()
    plan = dts(*command)
    assert all(name in plan.stdout + plan.stderr for name in ("pay#2", "pay#3"))


def test_programs_get_all_rows_in_a_pipe_or_as_json(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(terminal, "MOST_ROWS", 1)
    rows = [line.split("\t") for line in dts("job", "days", *UNTIL).stdout.splitlines()]
    assert [(row[0], *row[-2:]) for row in rows] == [("pay", "open", "open"), ("mail", "open", "open")]

    pay, mail = json.loads(dts("job", "days", *UNTIL, "--json").stdout)["jobs"]
    assert (pay["days"][-1]["reason"], mail["follows"]) == ("cancelled", "pay")


def test_it_says_why_there_is_no_table(dts: Dts, monkeypatch: pytest.MonkeyPatch) -> None:
    assert "The days of sync don't count" in dts("job", "days", "sync").stderr
    assert [dts("job", "days", name).exit_code for name in ("paid", "", "a b")] == [ExitCode.NOT_FOUND] * 3
    assert [dts("job", "days", "--until", day).exit_code for day in ("monday", "0001-01-01")] == [2, 2]

    monkeypatch.setattr(terminal, "PATH", "/api/v1/unknown-to-this-server")
    assert "needs `dts server` or stage 5" in dts("job", "days").stderr
