"""The program of a worker process: it simulates seeds, and prints the outcome of each as a line of JSON.

`dts_simulation.worker_pool` starts it.
"""

import json
import signal
import sys
from collections.abc import Sequence
from dataclasses import asdict
from typing import Any

from dts_simulation.plan import ClusterSize, Plan
from dts_simulation.run import free_memory, run_plan, simulation
from dts_simulation.sequence_diagram import SequenceDiagram
from dts_simulation.shrinking import shrink_plan
from dts_simulation.verdict import SimulationResult

COLLECT_EVERY = 25
"""Runs after which memory is freed. During a run, Python's garbage collector is off."""


def record(verdict: SimulationResult) -> dict[str, Any]:
    """Return a verdict as a JSON object."""
    return asdict(verdict)


def main(
    seeds: Sequence[int], stage: int, sizes: ClusterSize, *, years: bool, shrink: bool, clocks: bool = False
) -> None:
    """Simulate seeds: tasks over seconds; with `years`, a schedule over years; with `clocks`, a wrong clock.

    With `shrink`, it searches for a shorter run with the same violation.
    """
    with simulation():
        for number, seed in enumerate(seeds, 1):
            plan = Plan.over_years(seed) if years else Plan.of(seed, stage, sizes)
            if clocks:
                plan = Plan.with_wrong_clock(seed, stage)
            verdict = run_plan(plan)
            payload = record(verdict)
            if verdict.violations and shrink:
                least, still = shrink_plan(plan, verdict, run_plan)
                payload["least"] = {
                    "faults": [str(fault) for fault in least.faults],
                    "sizes": asdict(least.sizes),
                    "seconds": still.seconds,
                    "violations": still.violations,
                }
            sys.stdout.write(f"{json.dumps(payload)}\n")
            sys.stdout.flush()
            if number % COLLECT_EVERY == 0:
                free_memory()


def trace(seed: int, stage: int, sizes: ClusterSize, tasks: Sequence[str]) -> bool:
    """Simulate one seed, and print its messages. Returns whether there was a violation."""
    plan = Plan.of(seed, stage, sizes)
    with simulation():
        picture = SequenceDiagram(plan.names, _write, tasks)
        picture.head()
        verdict = run_plan(plan, picture)
    _write("")
    for violation in verdict.violations:
        _write(violation)
    _write(f"{len(verdict.violations)} violations" if verdict.violations else "No violation.")
    return bool(verdict.violations)


def _write(text: str) -> None:
    sys.stdout.write(f"{text}\n")


if __name__ == "__main__":
    # End without a traceback if the reader has ended, such as `less`.
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    known = json.loads(sys.argv[1])
    if "trace" in known:
        sys.exit(trace(known["trace"], known["stage"], ClusterSize(tasks=known["load"]), known["tasks"]))
    span = range(known["first"], known["last"] + 1, known["step"])
    main(
        span,
        known["stage"],
        ClusterSize(**known["sizes"]),
        years=known.get("years", False),
        clocks=known.get("clocks", False),
        shrink=known.get("shrink", True),
    )
