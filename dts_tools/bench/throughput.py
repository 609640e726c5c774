"""Measures tasks per second: those that wait, those submitted meanwhile, submissions alone, and programs."""

import sys
import time
from collections.abc import Sequence

from common.domain.task import Submission
from common.text.syntax.shell import STRICT_OPTIONS
from dts_tools.bench.baselines import StoreBaseline
from dts_tools.bench.measurements import Reading
from dts_tools.bench.noop import TYPE, noops
from dts_tools.bench.spawn_baseline import spawn_rate
from dts_tools.bench.system import WARM_UP, BenchSystem, Progress, Target, start_system
from dts_tools.lab.stages import SERVERS_ONLY

MANY_SLOTS = {"DTS_SLOTS": "64"}
"""For tasks that need no processor time. With more slots, each claim returns more tasks."""
PROGRAM = "/bin/true"


def drain(place: Target, count: int, progress: Progress) -> list[Reading]:
    """Measure from the first start to the last end of tasks that were submitted before."""
    with start_system(place, noops(WARM_UP), MANY_SLOTS) as system:
        task_ids = _run_later(system, noops(count), progress)
        return [Reading("drain", count / _span(system, task_ids, "startedAt"), count / _bare(system, count).drain())]


def stream(place: Target, count: int, progress: Progress) -> list[Reading]:
    """Submit at full speed while the agent works. Measure from the first submission to the last end."""
    with start_system(place, noops(WARM_UP), MANY_SLOTS) as system:
        task_ids = system.submit(noops(count))
        system.await_ended(WARM_UP + count, progress)
        floor = StoreBaseline(system.redis, noops(count)).stream()
        return [Reading("stream", count / _span(system, task_ids, "createdAt"), count / floor)]


def bulk(place: Target, count: int, progress: Progress) -> list[Reading]:
    """Submit tasks without an agent. Measure until the last answer."""
    with start_system(Target(SERVERS_ONLY, place.profile), []) as system:
        begun = time.perf_counter()
        system.submit([Submission(type=TYPE, name="noop", content="nothing") for _ in range(count)])
        seconds = time.perf_counter() - begun
        progress(count, count)
        return [Reading("bulk", count / seconds, count / StoreBaseline(system.redis, noops(count)).submit())]


def spawn(place: Target, count: int, progress: Progress) -> list[Reading]:
    """Run a program that ends immediately, as a list and by a shell. Measure from the first start to the last end."""
    as_list, by_shell = Submission(content=[PROGRAM]), Submission(content=PROGRAM)
    with start_system(place, [as_list] * WARM_UP) as system:
        rates = [
            _program_rate(system, as_list, count, WARM_UP, lambda done, _: progress(done, 2 * count)),
            _program_rate(system, by_shell, count, WARM_UP + count, lambda done, _: progress(count + done, 2 * count)),
        ]
    floors = [spawn_rate([PROGRAM], count), spawn_rate(["bash", *STRICT_OPTIONS, "-c", PROGRAM], count)]
    return [Reading(*reading) for reading in zip(("spawn.argv", "spawn.shell"), rates, floors, strict=True)]


def python(place: Target, count: int, progress: Progress) -> list[Reading]:
    """Run an empty Python script, and call a Python function. Measure from the first start to the last end."""
    script, call = Submission(type="PYTHON", content="pass"), Submission(type="CALL", content="os:getpid")
    with start_system(place, [script, call] * (WARM_UP // 2)) as system:
        rates = [
            _program_rate(system, script, count, WARM_UP, lambda done, _: progress(done, 2 * count)),
            _program_rate(system, call, count, WARM_UP + count, lambda done, _: progress(count + done, 2 * count)),
        ]
    floor = spawn_rate([sys.executable, "-c", "pass"], count)
    return [Reading("python.script", rates[0], floor), Reading("python.call", rates[1], floor)]


def _program_rate(system: BenchSystem, submission: Submission, count: int, before: int, progress: Progress) -> float:
    task_ids = system.submit([submission] * count)
    system.await_ended(before + count, progress)
    return count / _span(system, task_ids, "startedAt")


def _run_later(system: BenchSystem, submissions: Sequence[Submission], progress: Progress) -> list[str]:
    """Submit tasks while the schedulers, or else the agent, are stopped. Then start one, and wait for the tasks."""
    members = system.world.members()
    stopped = [member.name for member in members if member.role == "scheduler"] or [
        member.name for member in members if member.role == "agent"
    ]
    for name in stopped:
        system.world.fault("stop", name)
    task_ids = system.submit(submissions)
    system.world.fault("start", stopped[0])
    system.await_ended(WARM_UP + len(submissions), progress)
    return task_ids


def _span(system: BenchSystem, task_ids: Sequence[str], since: str) -> float:
    """Return the seconds from the first of those times to the last end, at least a millisecond."""
    return max(max(system.stamps(task_ids, "finishedAt")) - min(system.stamps(task_ids, since)), 0.001)


def _bare(system: BenchSystem, count: int) -> StoreBaseline:
    bare = StoreBaseline(system.redis, noops(count))
    bare.submit()
    return bare
