"""Keeps a system of separate processes busy during an upgrade."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager

from dts_tools.lab.until import until
from tests.stage5.roles import WITHIN, Roles
from tests.support.journal import Journal

MEMBERS = ("manager-1", "manager-2", "scheduler-1", "scheduler-2", "api-1", "agent-1", "agent-2")


@contextmanager
def load(system: Roles, journal: Journal) -> Iterator[list[str]]:
    """Submit tasks and workflows meanwhile. Yields the ids of the tasks that were confirmed so far."""
    confirmed: list[str] = []
    over = threading.Event()

    def submit() -> None:
        # A task takes longer than the pause, so that each restart meets one.
        while not over.wait(0.4):
            name, task = f"run-{len(confirmed)}", {"content": journal.task(0.5), "cwd": "/tmp", "limits": {"db": 4}}
            if len(confirmed) % 5:
                path, body, ids = "/tasks", task | {"taskId": name}, [name]
            else:
                tasks = {"a": task, "b": task | {"needs": ["a"]}}
                path, body, ids = "/workflows", {"workflowId": name, "tasks": tasks}, [f"{name}.a", f"{name}.b"]
            if system.ask("POST", path, body)[0] in (200, 201):
                confirmed.extend(ids)

    thread = threading.Thread(target=submit)
    thread.start()
    try:
        yield confirmed
    finally:
        over.set()
        thread.join()


def goes_on(system: Roles, confirmed: list[str]) -> None:
    """Wait until a task that is submitted from now on has succeeded."""
    before = len(confirmed)
    until(lambda: len(confirmed) > before, WITHIN, what="another task to be accepted")
    until(lambda: system.ended_well(confirmed[before]), WITHIN, every=0.2, what=f"{confirmed[before]} to succeed")


def versions(system: Roles) -> list[str]:
    return [line.split("\t")[-1] for line in system.dts("agent", "list").stdout.splitlines()]


def assert_ran_once(system: Roles, journal: Journal, task_ids: list[str]) -> None:
    journal.check()
    starts = journal.starts()
    for task_id in task_ids:
        assert starts.count(task_id) == 1, system.dts("get", task_id, "--history").stdout
