"""Without a guard, the simulation finds a violation, and `dts simulate --without` explains it."""

import json
import subprocess
import sys

import pytest
from click.testing import CliRunner

from dts_tools.cli.errors import CommandError
from dts_tools.demo.engine.texts import LANGUAGES, load
from simulation.command import simulate
from simulation.guards.catalogue import GUARDS, SCRIPTS, Edit
from simulation.guards.removal import environment_without, locate
from simulation.plan import MEMBERS, MESSAGES, OUTAGES
from simulation.worker_pool import arguments


def test_each_edit_changes_one_line_of_the_code() -> None:
    changes = [locate(edit) for guard in GUARDS.values() for edit in guard.edits]
    assert all(change.before != change.after for change in changes)
    with pytest.raises(CommandError, match="0 lines"):
        locate(Edit(SCRIPTS, "no such line", ""))


def test_guards_and_faults_have_texts_in_both_languages() -> None:
    english, chinese = (dict(load("simulation.guards", language).items()) for language in LANGUAGES)
    needed = {f"{name}.{part}" for name in GUARDS for part in ("rule", "effect")}
    assert needed | {f"fault.{kind}" for kind in (*MEMBERS, *MESSAGES, *OUTAGES)} <= english.keys() == chinese.keys()
    assert chinese["lease.rule"] in CliRunner().invoke(simulate, "--guards --lang zh-CN").output


@pytest.mark.parametrize("options", ["--without leese", "--without lease --stage 4", "--guards --seed 1", "--lang en"])
def test_options_that_would_have_no_effect_are_refused(options: str) -> None:
    assert CliRunner().invoke(simulate, options).exit_code == 2


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("name", "first", "without", "with_guard"),
    [
        ("lease", 1, "! the command of A#2 starts", "the command of A#1 is killed"),
        ("epoch", 1, "! assign", "is refused: FENCED"),
        # Seed 18 is the next with a violation, so the search still has to skip one.
        ("attempt", 17, "! report A#1", "is refused: STALE_ATTEMPT"),
    ],
)
def test_the_diagrams_show_what_a_guard_prevents(name: str, first: int, without: str, with_guard: str) -> None:
    ended = CliRunner().invoke(simulate, f"--without {name} --first {first} --lang en")
    assert ended.exit_code == 0, ended.output
    first, _, second = ended.output.partition("Broken:")
    assert without in first
    assert with_guard in second


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("name", "first"), [("boot", 7), ("spool", 1), ("requeue", 7), ("cancel", 4), ("limit", 3), ("wait", 2)]
)
def test_random_tasks_and_faults_find_a_missing_guard_too(name: str, first: int) -> None:
    command = arguments(first=first, step=1, last=1000, stage=GUARDS[name].stage, sizes={"tasks": 80}, shrink=False)
    with (
        environment_without(GUARDS[name]) as environ,
        subprocess.Popen(command, env=environ, stdout=subprocess.PIPE, text=True) as worker,
    ):
        found = any(json.loads(line)["violations"] for line in worker.stdout or ())
        worker.kill()
    assert found


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize(
    ("name", "seen"),
    [
        ("items", "submit after SUCCESS"),
        ("list", "is not from its list"),
        ("one-at-a-time", "I45"),
        ("never-began", "I50"),
        ("newer-run", "I46"),
        ("ask-again", "I47"),
        ("approved-revision", "I48"),
        ("rate", "I51"),
    ],
)
def test_the_faults_of_lists_releases_and_rates_are_found(name: str, seen: str) -> None:
    program = f"""
from simulation.guards.catalogue import GUARDS
from simulation.run import run_plan, simulation

with simulation():
    assert any({seen!r} in str(run_plan(GUARDS[{name!r}].plan(seed)).violations) for seed in range(1, 20))
"""
    with environment_without(GUARDS[name]) as environ:
        subprocess.run([sys.executable, "-P", "-c", program], env=environ, check=True)
