"""Each guard of the store and of the roles, switched off in a copy of dts: the simulation must miss it.

python -m tests.simulation.guards          or with words from their names, to try only those
"""

import json
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

import click

from simulation.plan import ClusterSize
from simulation.worker_pool import arguments, environment
from tests.stage1.guards import Guard

ROOT = Path(__file__).parents[2]
COPIED = ("common", "dts_client", "dts_start", "dts_tools", "simulation", "stage*_*")
OUTAGE = "stage5_ops/unreachable/agent/outage.py"
MOST = 1000
"""Seeds within which a violation must be found."""
SCRIPTS = "common/store/scripts"


@dataclass(frozen=True, slots=True)
class RequiredGuard:
    """A guard, and the stage in whose clusters it is missed."""

    guard: Guard
    stage: int = 4
    seed: int = 0
    """A seed that misses it, with which a test begins. 0: it takes minutes to find one."""
    double: Guard | None = None
    """Another guard against the same fault. Each is enough, so both are switched off."""

    def switch_off(self, root: Path) -> None:
        """Switch it off in the copy of dts in that folder."""
        for guard in filter(None, (self.guard, self.double)):
            guard.switch_off(root)


def _needed(
    name: str, file: str, *lines: tuple[str, str], stage: int = 4, seed: int = 0, double: Guard | None = None
) -> RequiredGuard:
    return RequiredGuard(Guard(name, file, lines, ()), stage, seed, double)


GUARDS = (
    _needed(
        "an end counts only for the attempt that runs",
        f"{SCRIPTS}/report.lua",
        ("local mine = found.attempt == attempt and found.agent", "local mine = found.agent"),
        ("elseif found.attempt ~= attempt then", "elseif false then"),
    ),
    _needed(
        "an attempt starts only with the boot that it was given to",
        f"{SCRIPTS}/start.lua",
        ("elseif found[3] ~= agent or found[4] ~= boot or not leased then", "elseif false then"),
        double=Guard(
            "an agent ignores orders to its earlier boots",
            "stage3_kafka/agent/bus.py",
            (("if message.body.boot == self._assigned.boot:", "if True:"),),
            (),
        ),
        seed=7,
    ),
    _needed(
        "a leader of an older term is refused",
        f"{SCRIPTS}/prelude.lua",
        ("if asked < newest then", "if false then"),
        stage=2,
    ),
    _needed(
        "an agent that can't renew its lease ends its tasks",
        "stage1_mvp/agent/safety/lease.py",
        ("if late and not self._survives():", "if False:"),
        ("self._on_deadline(until)", "pass"),
        stage=2,
    ),
    _needed(
        "a task is taken back only from the status in which it was seen",
        f"{SCRIPTS}/requeue.lua",
        ("elseif status ~= seen or found[3] ~= boot then", "elseif false then"),
    ),
    _needed(
        "an end is on disk before it is sent",
        "stage1_mvp/agent/reporter.py",
        ("self._spool.keep(list(ends.values()))", "pass"),
        stage=1,
        seed=1,
    ),
    _needed(
        "tasks of lost agents are taken back",
        "stage2_zk/scheduler/scans/lost_agents.py",
        ("        if suspects:\n", "        if False:\n"),
        seed=7,
    ),
    _needed(
        "a command is stopped if its task was cancelled while it started",
        "stage3_kafka/scheduler/scans/reconciliation.py",
        ("        if orders:\n", "        if False:\n"),
        stage=3,
        seed=4,
    ),
    _needed(
        "a task waits until its limits have a place for it",
        f"{SCRIPTS}/dependencies.lua",
        ("if redis.call('SCARD', limit) >= (tonumber(most) or 1) and", "if false and"),
        seed=3,
    ),
    _needed(
        "a wait attempt is not taken back while it may run",
        f"{SCRIPTS}/requeue.lua",
        ("if waits and not released then", "if false then"),
        stage=5,
        seed=2,
    ),
    _needed(
        "a wait task outlasts an outage",
        OUTAGE,
        (
            "        if not self._outage:\n            if not any(",
            "        if not self._outage:\n            if True or not any(",
        ),
        stage=5,
    ),
    _needed(
        "in an outage, tasks without wait end in time",
        OUTAGE,
        ("self._others.add(run)", "pass"),
        stage=5,
    ),
    _needed(
        "the fence ends the wait task of a frozen agent",
        OUTAGE,
        ("min(self._limits.values(), default=math.inf)", "math.inf"),
        stage=5,
    ),
    _needed(
        "a grant does not count after an outage",
        OUTAGE,
        ("return not self._outage and self._asked[1] == self._losses", "return True"),
        stage=5,
    ),
)


def seeds_until_missed(needed: RequiredGuard, most: int = MOST) -> tuple[int, str]:
    """How many seeds it took until a violation was found, and that; 0 where there was none in `most` of them."""
    first = needed.seed or 1
    with tempfile.TemporaryDirectory(prefix="dts-guard-") as folder:
        root = Path(folder)
        for source in (found for pattern in COPIED for found in ROOT.glob(pattern)):
            # With its compiled files: they fit the copies, except for those that are changed below.
            shutil.copytree(source, root / source.name)
        needed.switch_off(root)
        asked = {
            "first": first,
            "step": 1,
            "last": first + most - 1,
            "stage": needed.stage,
            "sizes": asdict(ClusterSize(tasks=80)),
            "shrink": False,
        }
        environ = environment() | {"PYTHONPATH": os.pathsep.join((folder, str(ROOT)))}
        with subprocess.Popen(arguments(**asked), cwd=root, env=environ, stdout=subprocess.PIPE, text=True) as process:
            for number, line in enumerate(process.stdout or (), 1):
                if violations := json.loads(line)["violations"]:
                    process.kill()
                    return number, violations[0]
        if process.returncode:
            raise RuntimeError(f"the simulation itself failed with exit code {process.returncode}; its error is above")
    return 0, ""


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.argument("words", nargs=-1)
def guards(words: Sequence[str]) -> None:
    """Switch each guard off in a copy of dts, and play seeds until one shows a violation.

    Exit codes: 0 each was missed · 1 a thousand clusters do without one of them.
    """
    missed = []
    for needed in GUARDS:
        if not words or any(word in needed.guard.name for word in words):
            seeds, violation = seeds_until_missed(needed)
            click.echo(f"{seeds or 'NOT FOUND':>9}  {needed.guard.name}: {violation.partition(chr(10))[0]}")
            missed.append(seeds)
    sys.exit(0 if all(missed) else 1)


if __name__ == "__main__":
    guards(prog_name="python -m tests.simulation.guards")
