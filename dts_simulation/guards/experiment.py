"""Runs dts without a guard and with it, each in a worker process."""

import math
import pickle
import subprocess
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import cast

from dts_simulation.guards.catalogue import Guard
from dts_simulation.guards.removal import environment_without
from dts_simulation.plan import Plan
from dts_simulation.worker_pool import environment
from dts_tools.cli.errors import CommandError


@dataclass(frozen=True, slots=True)
class Step:
    """A line of the diagram: a message, or without a `target` something that happened to `source`."""

    at: float
    source: str
    target: str
    kind: str
    """The id of its text in en.toml."""
    values: Mapping[str, str] = field(default_factory=dict)
    fate: str = ""
    """What went wrong with the message, such as "lost"."""
    evidence: bool = False
    """Whether the checker cites it."""


@dataclass(frozen=True, slots=True)
class Recording:
    """A run, and its steps that concern some tasks."""

    plan: Plan
    tasks: Mapping[str, str]
    """The id of each of these tasks -> its letter in the steps."""
    steps: Sequence[Step]
    violations: Sequence[str]


@dataclass(frozen=True, slots=True)
class Search:
    """Which seeds to try, and for how many seconds at most."""

    guard: Guard
    seeds: range
    seconds: float = math.inf


def find_violation(search: Search) -> Recording | None:
    """Return the shrunk run of the first seed that breaks the guard's promise without it. Raises CommandError."""
    with environment_without(search.guard) as environ:
        return cast(Recording | None, _ask_worker(search, environ))


def repeat_with_guard(broken: Recording) -> Recording:
    """Run the same plan in the unchanged code. Raises CommandError."""
    return cast(Recording, _ask_worker(broken, environment()))


def _ask_worker(request: Search | Recording, environ: Mapping[str, str]) -> object:
    command = [sys.executable, "-P", "-m", "dts_simulation.guards.worker"]
    ended = subprocess.run(command, input=pickle.dumps(request), env=environ, capture_output=True, check=False)
    if ended.returncode:
        error = ended.stderr.decode(errors="replace") or f"exit code {ended.returncode}"
        raise CommandError(f"a process of the simulation failed: {error}")
    return pickle.loads(ended.stdout)  # noqa: S301 - from our own child
