"""A guessed command works, or its error names the one that does."""

import re

import click
import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.cli.words import ADVICE, BORROWED, OPTION_ADVICE
from dts_tools.output.exit_codes import ExitCode
from tests.tools.cli.test_root import COMMANDS

SAME = {
    # These were the names in earlier releases.
    **{f"{group} show": f"{group} get" for group in ("job", "schedule", "calendar", "project", "dlq")},
    **{f"workflow {verb}": verb for verb in ("cancel", "retry", "wait")},
    "workflow show": "get",
    "schedule delete": "schedule remove",
    "calendar delete": "calendar remove",
    "dlq drop": "dlq remove",
    "token new": "token add",
    # These are guesses.
    **{f"{group} create": f"{group} add" for group in ("schedule", "calendar", "secret", "token", "project")},
    "job run": "run",
    "job rm": "job remove",
    "job backfill": "backfill",
    "job runs": "job history",
    "jobs": "job list",
    "runs": "list",
    "task view": "get",
    "auth login": "login",
    "workers ls": "agent list",
    "ps": "ps",
    "server status": "status",
}
ADVISED = {
    "job create report": "`dts apply FILE`",
    "schedule start nightly": "`dts schedule resume ID`",
    "secret show db": "`dts secret list`",
    "pause nightly": "`dts schedule pause`",
    "delete schedule nightly": "`dts schedule remove`",
    "list jobs": "`dts job list`",
    "get job report": "`dts job get`",
    "run view release#1": "`dts get`",
    "status release#1": "`dts get RUN`",
    "logs --tail 5 t1": "| tail",
    "ps -a": "`dts list`",
    "agent inspect web1": "`dts agent list`",
    "secret set db --body text": "`dts secret set NAME < FILE`",
    "schedule sing": "Choose one of: add, apply",
    "schedule backfill nightly --days 2027-01-01..2027-01-03": "`dts backfill JOB --days A..B`",
    "job close pay --reason holiday": "with --note",
    "job pause pay --note upgrade": "with --reason",
    "reject release#1 --reason late": "with -m",
}


def command_for(line: str) -> click.Command:
    command: click.Command | None = root
    ctx, words = click.Context(root, info_name="dts"), line.split()
    while words and isinstance(command, click.Group):
        name, command, words = command.resolve_command(ctx, words)
        assert command
        ctx = click.Context(command, ctx, name)
    return ctx.command


@pytest.mark.parametrize(("guess", "meant"), SAME.items())
def test_another_word_runs_the_same_command(guess: str, meant: str) -> None:
    assert command_for(guess) is COMMANDS[f"dts {meant}"]


@pytest.mark.parametrize(("guess", "advice"), ADVISED.items())
def test_the_error_names_the_command(guess: str, advice: str) -> None:
    refused = CliRunner().invoke(root, guess, prog_name="dts")
    assert refused.exit_code == ExitCode.USAGE
    assert advice in refused.stderr


def test_the_tables_name_only_commands_and_options_that_exist() -> None:
    assert {f"dts {name}" for names in BORROWED.values() for name in names.split()} <= COMMANDS.keys()
    for words, rest in re.findall(r"`dts((?: [a-z]+)*)(.*?)`", " ".join([*ADVICE.values(), *OPTION_ADVICE.values()])):
        options = {name for option in command_for(words).params for name in option.opts}
        assert set(re.findall(r" (-[a-z-]+)", rest)) <= {*options, "--help"}


def test_help_uses_one_verb_for_each_meaning() -> None:
    assert not {path.split()[-1] for path in COMMANDS} & {"new", "create", "show", "delete", "drop"}
