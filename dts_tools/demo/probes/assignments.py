"""Probes for the agents that got tasks, and the terms of the leaders that assigned them."""

from collections import Counter

from common.domain.status import Status
from dts_tools.demo.engine.log_lines import events
from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.probe import Probe, SystemSize, at_least_one
from dts_tools.demo.engine.snapshot import SystemSnapshot


def assigned_to(count: int, *tasks: str, each: int = 0) -> Probe:
    """All these tasks are assigned, to so many agents, and `each` of them got that many, if given."""
    at_least_one(tasks)

    def see(picture: SystemSnapshot) -> list[int] | str:
        agents = {task: picture.task(task).fields.get("agent", "") for task in tasks}
        if waiting := [task for task in tasks if not agents[task] or picture.task(task).status == Status.PENDING]:
            return f"not assigned: {', '.join(waiting)}"
        shares = Counter(agents.values())
        return sorted(shares.values()) if each else [1] * len(shares)

    def ask(names: ScenarioNames) -> str:
        return " ; ".join(names.redis_cli("HGET", names.task(task), "agent") for task in tasks)

    def see_at_most_count(picture: SystemSnapshot) -> list[int] | str:
        shares = see(picture)
        return shares if isinstance(shares, str) else shares[:count]

    def resized(size: SystemSize) -> Probe:
        agents = size.roles["agent"]
        if each:
            turns = Counter(turn % agents for turn in range(len(tasks)))
            return Probe(see, sorted(turns.values()), ask)
        # Further agents may get some of the tasks, but need not.
        return Probe(see_at_most_count, [1] * min(count, agents), ask)

    return Probe(see, [each or 1] * count, ask, resized=resized if count > 1 else None)


def moved(task: str) -> Probe:
    """The task's first two attempts were assigned to different agents."""

    def see(picture: SystemSnapshot) -> bool:
        first, second = picture.task(task).agent_of(1), picture.task(task).agent_of(2)
        return bool(first and second and first != second)

    return Probe(see, True, lambda names: names.redis_cli("LRANGE", names.history(task), 0, -1), label="moved")


def avoided(task: str, *others: str) -> Probe:
    """The task has an agent, and all the other tasks were assigned to other agents."""
    at_least_one(others)

    def see(picture: SystemSnapshot) -> int:
        agent = picture.task(task).agent_of(1)
        return sum(picture.task(other).agent_of(1) not in ("", agent) for other in others) if agent else 0

    return Probe(see, len(others), lambda names: f"dts get {names.id(others[0])} --explain")


def later_term(before: str, after: str) -> Probe:
    """The second task was assigned in a later term than the first one."""

    def see(picture: SystemSnapshot) -> bool:
        former, newer = picture.task(before).epochs, picture.task(after).epochs
        return bool(former and newer and newer[-1] > former[-1])

    return Probe(
        see,
        True,
        lambda names: " ; ".join(names.redis_cli("LRANGE", names.history(task), 0, -1) for task in (before, after)),
        label="later_term",
    )


def runs_in_later_term(before: str, schedule: str, count: int) -> Probe:
    """At least so many of the newest runs of a schedule were assigned in a later term than the task `before`."""

    def see(picture: SystemSnapshot) -> int:
        former = picture.task(before).epochs
        runs = [task for task in picture.tasks.values() if task.id.startswith(picture.names.id(schedule))]
        return min(count, sum(bool(former and run.epochs and run.epochs[0] > former[-1]) for run in runs))

    # Unlike `dts schedule get`, this still works after the step has deleted the schedule.
    return Probe(see, count, lambda names: f"dts list --tag schedule={names.id(schedule)}")


def leader_replaced(since: str = "") -> Probe:
    """A scheduler has stepped down, and a later term than its own has begun.

    With `since`, terms before the one in which this task was assigned don't count.
    """

    def old(picture: SystemSnapshot) -> int:
        description = (
            line
            for member in picture.members
            if member.role == "scheduler"
            for line in picture.said.get(member.name, ())
        )
        found = [line.fields.get("epoch", 0) for line in events(description) if line.event.startswith("stepped down")]
        last = max(map(int, found), default=0)
        epochs = picture.task(since).epochs if since else [0]
        return last if epochs and last >= epochs[-1] else 0

    def new(picture: SystemSnapshot) -> int:
        return picture.registry.epoch if picture.registry else 0

    return Probe(
        lambda picture: 0 < old(picture) < new(picture),
        True,
        lambda names: names.redis_cli("GET", names.keys.epoch),
        about=lambda picture: {"old": old(picture), "new": new(picture)},
    )


def terms_in_order() -> Probe:
    """Tasks were assigned in several terms. Sorted by time, these terms never decrease."""

    def see(picture: SystemSnapshot) -> bool:
        entries = [entry for task in picture.tasks.values() for entry in task.history if entry.get("epoch")]
        epochs = [int(entry["epoch"]) for entry in sorted(entries, key=lambda entry: str(entry.get("at", "")))]
        return len(set(epochs)) > 1 and epochs == sorted(epochs)

    return Probe(see, True, lambda names: names.redis_cli("GET", names.keys.epoch))
