"""The scenarios. Each prints its figures, yields the promises that were broken, and leaves the fleet idle."""

import time
from collections.abc import Iterator
from contextlib import contextmanager
from itertools import pairwise
from statistics import median
from typing import NamedTuple

from benchmarks.fleet.agent import SLOTS
from benchmarks.fleet.direct.fleet import DirectFleet
from benchmarks.fleet.fleet import ANSWER_WITHIN, Fleet
from benchmarks.fleet.joined import JoinedFleet
from benchmarks.fleet.ledger import ENDLESS, Work
from benchmarks.fleet.meter import Meter, show
from benchmarks.fleet.speed_probe import SpeedProbe

WITHIN = 90.0
"""The time limit for starting or ending a task on each agent, in seconds."""
SHORT = Work(1, prints=True)
OFFERED = 3
LEAST_SHARE = 0.7
WINDOW = 20.0
"""Over how many seconds finished work is averaged."""
NORMAL_AFTER = 30.0


class Window(NamedTuple):
    start: float
    end: float
    rate: float
    """How many tasks have ended a second."""


def idle(fleet: Fleet, seconds: float = 30) -> Iterator[str]:
    fleet.pause(3)
    with Meter(fleet) as meter:
        fleet.pause(seconds)
    yield from _abnormal(meter)


def rollout(fleet: Fleet, seconds: float = WITHIN) -> Iterator[str]:
    with Meter(fleet) as meter:
        began = time.monotonic()
        fleet.submit_on_each(Work(1))
        fleet.wait(lambda: not fleet.unfinished(), max(seconds, WITHIN), "the rollout has ended")
        show("the rollout took", f"{time.monotonic() - began:.1f} s")
    yield from _unanswered(meter)


def chatty(fleet: Fleet, seconds: float = 30) -> Iterator[str]:
    with _chatting(fleet), Meter(fleet) as meter:
        _time_starts(fleet, seconds)
    yield from _unanswered(meter)


def restart(fleet: JoinedFleet, seconds: float = 30) -> Iterator[str]:
    with _chatting(fleet):
        with Meter(fleet):
            began = time.monotonic()
            code = fleet.servers[0].stop()
            stopped = time.monotonic()
            fleet.start_again()
            show("the stop took", f"{stopped - began:.1f} s")
            show("the start took", f"{time.monotonic() - stopped:.1f} s")
            # An agent with the usual lease has either renewed or given up by then.
            fleet.pause(max(seconds, 30))
        _time_starts(fleet, 3)
    if code:
        yield f"the server stopped with exit code {code}"


def leader(fleet: DirectFleet, seconds: float = 30) -> Iterator[str]:
    with _chatting(fleet), Meter(fleet) as meter:
        printing = fleet.unfinished()
        old_leader = fleet.cluster.meant("leader")
        killed_at = time.monotonic()
        fleet.cluster.fault("kill", old_leader)
        fleet.submit_on_each(Work(0))
        fleet.wait(lambda: fleet.unfinished() <= printing, WITHIN, "a new leader has reached all agents")
        delays = [at - killed_at for at in fleet.ledger.started_at.values() if at > killed_at]
        show("the first task started after", f"{min(delays):.1f} s")
        show("each agent had started one after", f"{max(delays):.1f} s")
        # The new leader's scans need time to give up an agent by mistake.
        fleet.pause(seconds)
    fleet.cluster.start(old_leader)
    yield from _unanswered(meter)


def overload(fleet: Fleet, seconds: float = 120) -> Iterator[str]:
    capacity = _capacity(fleet)
    show("capacity", f"{capacity:.0f} tasks a second")
    with Meter(fleet) as meter, SpeedProbe() as probe:
        windows = _offer(fleet, OFFERED * capacity, seconds)
    if windows:
        yield from _slowed_down(windows, capacity, probe)
    if capacity * SHORT.seconds > fleet.plan.agents * SLOTS / 2:
        show("note", "the slots were the limit, not the server; use more agents")
    elif not any("overload" in kind for kind in meter.problems):
        yield "`dts status` did not name the overload"
    yield from _unanswered(meter)
    fleet.pause(NORMAL_AFTER)
    show(f"{NORMAL_AFTER:g} s after the backlog:", "")
    with Meter(fleet) as meter:
        _time_starts(fleet, 10)
    yield from _abnormal(meter)
    agents = fleet.insist(fleet.client.agents)
    if unfit := [agent for agent in agents if agent["state"] != "live" or agent.get("unready")]:
        yield f"{len(unfit)} agents get no tasks, such as {unfit[0]}"


SCENARIOS = {scenario.__name__: scenario for scenario in (idle, rollout, chatty, overload, restart, leader)}


@contextmanager
def _chatting(fleet: Fleet) -> Iterator[None]:
    """During the block, each agent runs two tasks that print a line a second."""
    for tasks in (fleet.plan.agents, 2 * fleet.plan.agents):
        fleet.submit_on_each(Work(ENDLESS, prints=True))
        fleet.wait(lambda tasks=tasks: fleet.running() >= tasks, WITHIN, f"{tasks} tasks run")
    fleet.pause(5)
    yield
    fleet.ledger.dismiss()
    fleet.wait(lambda: not fleet.unfinished(), WITHIN, "all tasks have ended")
    fleet.ledger.resume()


def _time_starts(fleet: Fleet, seconds: float) -> None:
    """Submit a task each second, and show how soon simulated agents have started them."""
    others = fleet.unfinished()
    submitted_at = {}
    end = time.monotonic() + seconds
    while (now := time.monotonic()) < end:
        (task_id,) = fleet.submit(Work(0), 1)
        submitted_at[task_id] = now
        fleet.pause(1)
    fleet.wait(lambda: fleet.unfinished() <= others, WITHIN, "the new tasks have ended")
    started_at = fleet.ledger.started_at
    if delays := [started_at[task_id] - at for task_id, at in submitted_at.items() if task_id in started_at]:
        show("a new task starts after", f"median {median(delays):.2f} s, longest {max(delays):.2f} s")


def _capacity(fleet: Fleet) -> float:
    """Return the most tasks that end in a second. It keeps ever more tasks unfinished, until that gains little."""
    best = 0.0
    unfinished = 300
    while True:
        _keep_unfinished(fleet, unfinished, 3)
        rate = _keep_unfinished(fleet, unfinished, 8)
        if rate <= 1.3 * best:
            return max(best, rate)
        best = rate
        unfinished *= 3


def _keep_unfinished(fleet: Fleet, tasks: int, seconds: float) -> float:
    """Replace each task that ends. Returns how many have ended in a second."""
    began = time.monotonic()
    before = fleet.ledger.all_finished()
    while time.monotonic() < began + seconds:
        fleet.submit(SHORT, tasks - fleet.unfinished())
        fleet.pause(0.2)
    return (fleet.ledger.all_finished() - before) / (time.monotonic() - began)


def _offer(fleet: Fleet, rate: float, seconds: float) -> list[Window]:
    """Submit `rate` tasks a second, then wait for their end. Returns how many have ended a second, in each WINDOW."""
    began = time.monotonic()
    marks = [(began, fleet.ledger.all_finished())]
    total = round(rate * seconds)
    submitted = 0

    def step() -> bool:
        nonlocal submitted
        due = min(total, round(rate * (time.monotonic() - began)))
        if due > submitted:
            submitted += len(fleet.submit(SHORT, min(1000, due - submitted)))
            if submitted == total:
                show("offered", f"{total} tasks in {time.monotonic() - began:.0f} s")
        unfinished = fleet.unfinished()
        # The last few tasks can't keep the server busy.
        has_backlog = submitted < total or unfinished > rate
        if has_backlog and time.monotonic() > marks[-1][0] + WINDOW:
            marks.append((time.monotonic(), fleet.ledger.all_finished()))
        return submitted == total and not unfinished

    least_rate = LEAST_SHARE * rate / OFFERED
    took = fleet.wait(step, 30 + (fleet.unfinished() + total) / least_rate, "the backlog has ended")
    show("the backlog had ended after", f"{took:.0f} s")
    return [Window(start, end, (after - before) / (end - start)) for (start, before), (end, after) in pairwise(marks)]


def _slowed_down(windows: list[Window], capacity: float, probe: SpeedProbe) -> Iterator[str]:
    """Compare the slowest window with the peak. The machine's own speed is shown beside it, to explain a drop."""
    rates = [window.rate for window in windows]
    speeds = [probe.speed(window.start, window.end) for window in windows]
    corrected = [rate / speed for rate, speed in zip(rates, speeds, strict=True)]
    share = min(rates) / max(capacity, *rates)
    show(f"finished a second, each {WINDOW:g} s", " ".join(f"{rate:3.0f}" for rate in rates))
    show("the machine's speed, in %", " ".join(f"{100 * speed / max(speeds):3.0f}" for speed in speeds))
    show("the least, of the peak", f"{share:.0%}; at equal speed {min(corrected) / max(corrected):.0%}")
    if share < LEAST_SHARE:
        yield f"finished work fell to {share:.0%} of its peak, the machine's speed to {min(speeds) / max(speeds):.0%}"


def _unanswered(meter: Meter) -> Iterator[str]:
    if max(meter.latencies, default=0) >= ANSWER_WITHIN:
        yield f"a person's request was neither served nor refused within {ANSWER_WITHIN:g} s"


def _abnormal(meter: Meter) -> Iterator[str]:
    traffic = meter.traffic
    if failed := (traffic.timeouts + traffic.refusals + traffic.cut).total() + meter.unanswered:
        yield f"{failed} requests failed without any load"
    if any("overload" in kind for kind in meter.problems):
        yield "`dts status` names an overload without any load"
