"""The worker of an experiment. It reads a Search, or a Recording to repeat, and writes a Recording."""

import pickle
import sys
import time
from dataclasses import replace
from functools import partial

from dts_simulation.guards.experiment import Recording, Search
from dts_simulation.guards.recorder import Recorder, tasks_of
from dts_simulation.plan import Plan
from dts_simulation.run import free_memory, run_plan, simulation
from dts_simulation.shrinking import shrink_plan
from dts_simulation.verdict import SimulationResult, kind_of
from dts_simulation.worker import COLLECT_EVERY


def _find(search: Search) -> Recording | None:
    until, run = time.monotonic() + search.seconds, partial(_run, search.guard.prevents)
    for number, seed in enumerate(search.seeds, 1):
        plan = search.guard.plan(seed)
        if (result := run(plan)).violations:
            plan, result = shrink_plan(plan, result, run)
            violation = result.violations[0]
            return Recorder(plan, tasks_of(violation, plan), violation).run()
        if time.monotonic() > until:
            break
        if number % COLLECT_EVERY == 0:
            free_memory()
    return None


def _run(kind: str, plan: Plan) -> SimulationResult:
    """Simulate a plan, and keep the violations of this kind."""
    result = run_plan(plan)
    return replace(result, violations=[text for text in result.violations if kind_of(text) == kind])


if __name__ == "__main__":
    request = pickle.load(sys.stdin.buffer)  # noqa: S301 - from our own parent
    with simulation():
        recording = _find(request) if isinstance(request, Search) else Recorder(request.plan, request.tasks).run()
    pickle.dump(recording, sys.stdout.buffer)
