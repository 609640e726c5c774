"""Without a guard, the simulation finds a violation, and `dts simulate --without` explains it."""

import pytest
from click.testing import CliRunner

from dts_simulation.command import simulate
from dts_simulation.guards.catalogue import GUARDS, SCRIPTS, Edit
from dts_simulation.guards.removal import locate
from dts_simulation.plan import MEMBERS, MESSAGES, OUTAGES
from dts_tools.cli.errors import CommandError
from dts_tools.demo.engine.texts import LANGUAGES, load
from tests.simulation.conftest import Simulator

FIRST_SEEDS = [("boot", 7), ("spool", 1), ("requeue", 7), ("cancel", 4), ("limit", 5), ("wait", 2)]
LIKELY_SEEDS = [
    ("epoch", 1, "I12"),
    ("attempt", 18, "I5"),
    ("items", 1, "submit after SUCCESS"),
    ("list", 1, "is not from its list"),
    ("one-at-a-time", 3, "I45"),
    ("never-began", 3, "I50"),
    ("newer-run", 1, "I46"),
    ("ask-again", 1, "I47"),
    ("approved-revision", 1, "I48"),
    ("rate", 5, "I51"),
]


def test_each_edit_changes_one_line_of_the_code() -> None:
    changes = [locate(edit) for guard in GUARDS.values() for edit in guard.edits]
    assert all(change.before != change.after for change in changes)
    with pytest.raises(CommandError, match="0 lines"):
        locate(Edit(SCRIPTS, "no such line", ""))


def test_guards_and_faults_have_texts_in_both_languages() -> None:
    english, chinese = (dict(load("dts_simulation.guards", language).items()) for language in LANGUAGES)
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
@pytest.mark.parametrize(("name", "first"), FIRST_SEEDS)
def test_random_tasks_and_faults_find_a_missing_guard_too(simulator: Simulator, name: str, first: int) -> None:
    program = f"""
from dts_simulation.plan import ClusterSize, Plan
from dts_simulation.run import free_memory, run_plan

for seed in range({first}, 1001):
    if run_plan(Plan.of(seed, {GUARDS[name].stage}, ClusterSize(tasks=80))).violations:
        print(seed)
        break
    free_memory()
"""
    assert simulator.run(program, without=name)


@pytest.mark.long
@pytest.mark.timeout(600)
@pytest.mark.parametrize(("name", "likely", "seen"), LIKELY_SEEDS)
def test_the_faults_of_a_guard_find_that_it_is_missing(simulator: Simulator, name: str, likely: int, seen: str) -> None:
    """Changes of dts change what a seed does, so other seeds follow the `likely` one."""
    program = f"""
from dts_simulation.guards.catalogue import GUARDS
from dts_simulation.run import run_plan

seeds = [{likely}, *range(1, 100)]
print(next(seed for seed in seeds if {seen!r} in str(run_plan(GUARDS[{name!r}].plan(seed)).violations)))
"""
    assert simulator.run(program, without=name)
