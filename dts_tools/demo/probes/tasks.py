"""Probes for tasks: their fields, histories and output."""

import json
from collections.abc import Callable, Sequence

from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.probe import NO_TASK, Probe, at_least_one
from dts_tools.demo.engine.snapshot import SystemSnapshot, TaskSnapshot
from dts_tools.doctor.history.records import Entry, TaskRecords
from dts_tools.doctor.history.transitions import check_transitions

FEW = 5
"""Up to so many tasks, the command that is shown has a part for each; for more, it counts the values."""


def fields(task: str, **expected: str) -> Probe:
    """The fields of the task's hash have these values."""
    return Probe(
        _of(task, lambda found: {name: found.fields.get(name, "") for name in expected}),
        at_least_one(expected),
        lambda names: names.redis_cli("HMGET", names.task(task), *expected),
    )


def status_sequence(task: str, *statuses: str, outrun: str = "") -> Probe:
    """The task had exactly these statuses, in this order. `outrun` may be missing or present."""
    return Probe(
        _of(task, lambda found: [status for status in found.trail if status != outrun]),
        list(statuses),
        lambda names: names.redis_cli("LRANGE", names.history(task), 0, -1),
    )


def verbs(task: str, *expected: str) -> Probe:
    """The task's history has exactly these verbs, in this order."""
    return Probe(
        _of(task, lambda found: found.verbs),
        list(expected),
        lambda names: names.redis_cli("LRANGE", names.history(task), 0, -1),
    )


def has_authors(task: str) -> Probe:
    """The task has a history, and each entry of it has a time and an author."""
    return Probe(
        _of(
            task,
            lambda found: bool(found.history) and all(entry.get("at") and entry.get("by") for entry in found.history),
        ),
        True,
        lambda names: names.redis_cli("LRANGE", names.history(task), 0, -1),
    )


def output(task: str, attempt: int, expected: str) -> Probe:
    """The log of the attempt, which is the task's latest, is this text."""
    return Probe(
        _of(task, lambda found: found.log),
        expected,
        lambda names: names.redis_cli("GET", names.keys.log(names.id(task), attempt)),
    )


def same_field(field: str, *tasks: str) -> Probe:
    """All these tasks have the field, with the same value."""
    at_least_one(tasks)

    def see(picture: SystemSnapshot) -> int | str:
        values = {picture.task(task).fields.get(field, "") for task in tasks}
        return len(values) if all(values) else f"a task without {field}"

    return Probe(
        see,
        1,
        lambda names: " ; ".join(names.redis_cli("HGET", names.task(task), field) for task in tasks),
    )


def all_ended(status: str, *tasks: str) -> Probe:
    """All these tasks have this status."""
    return Probe(
        lambda picture: sum(picture.task(task).status == status for task in tasks),
        len(at_least_one(tasks)),
        lambda names: _each(names, tasks, "status"),
        label=status,
    )


def explained(task: str, *others: str) -> Probe:
    """The history of each of these tasks says why its agent was chosen."""

    def see(picture: SystemSnapshot) -> bool:
        histories = (picture.task(name).history for name in (task, *others))
        return all(
            any(entry.get("verb") == "assign" and entry.get("why") for entry in history) for history in histories
        )

    return Probe(see, True, lambda names: f"dts get {names.id(task)} --explain")


def written_by(task: str, verb: str, author: str) -> Probe:
    """The authors of all entries with this verb have names that begin with `author`."""

    def see(picture: SystemSnapshot) -> bool:
        authors = [str(entry.get("by", "")) for entry in picture.task(task).history if entry.get("verb") == verb]
        return bool(authors) and all(name.startswith(author) for name in authors)

    return Probe(see, True, lambda names: names.redis_cli("LRANGE", names.history(task), 0, -1))


def taken_over(before: str, after: str) -> Probe:
    """The two tasks ran on the same agent, and different task-managers stored their results."""

    def see(picture: SystemSnapshot) -> bool:
        found = (picture.task(before), picture.task(after))
        agents = {task.agent_of(1) for task in found}
        writers = {str(entry.get("by")) for task in found for entry in task.history if entry.get("verb") == "report"}
        return len(agents) == 1 and len(writers) == 2 and all(name.startswith("manager") for name in writers)

    return Probe(
        see,
        True,
        lambda names: " ; ".join(names.redis_cli("LINDEX", names.history(task), -1) for task in (before, after)),
    )


def ran_once(*tasks: str) -> Probe:
    """Each of these tasks started once and ended once, and has no later changes."""
    at_least_one(tasks)

    def see(picture: SystemSnapshot) -> int:
        done = (picture.task(task).verbs for task in tasks)
        return sum(verbs.count("start") == 1 and verbs.count("report") == 1 and verbs[-1] == "report" for verbs in done)

    return Probe(see, len(tasks), lambda names: names.redis_cli("LRANGE", names.history(tasks[0]), 0, -1))


def valid_histories(*tasks: str) -> Probe:
    """Each of these tasks has ended, and its history has only allowed changes, so no two attempts overlapped."""
    at_least_one(tasks)

    def see(picture: SystemSnapshot) -> list[str]:
        return [name for name in tasks if not _has_valid_history(picture.task(name))]

    return Probe(
        see, [], lambda names: f"dts doctor --history ; {names.redis_cli('LRANGE', names.history(tasks[0]), 0, -1)}"
    )


def _of(task: str, read: Callable[[TaskSnapshot], object]) -> Callable[[SystemSnapshot], object]:
    """Return a function that reads a value of the task, or NO_TASK if it does not exist."""
    return lambda picture: read(picture.task(task)) if picture.task(task).fields else NO_TASK


def _each(names: ScenarioNames, tasks: Sequence[str], field: str) -> str:
    """Return a command that prints this field of each task or, for many tasks, counts its values."""
    if len(tasks) <= FEW:
        return " ; ".join(names.redis_cli("HGET", names.task(task), field) for task in tasks)
    ids = " ".join(names.id(task) for task in tasks)
    one = names.redis_cli("HGET", "KEY", field).replace("KEY", f'"{names.keys.task_prefix}$id"')
    return f"for id in {ids}; do {one}; done | sort | uniq -c"


def _has_valid_history(task: TaskSnapshot) -> bool:
    entries = [Entry.parse(json.dumps(entry)) for entry in task.history]
    return (
        bool(entries) and entries[-1].after.final and not list(check_transitions(TaskRecords(task.id, None, entries)))
    )
