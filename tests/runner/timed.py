"""A pytest plug-in that decides how many tests run at once.

Tests with the mark `timed` are about a time limit on a real clock, which an overloaded machine can miss. Where they can
get the processor first (priority.py), a few workers run them beside the other tests (order.py). Elsewhere they run
last, and one starts only if no other test runs, or if the cores have time to spare. The few in `make test` must pass
on a busy machine. Three kinds are different:

    timed(alone=True)     loads all cores, so it runs last, and no other test runs beside it
    timed(bursts=True)    has pauses in which another test would start, so it runs alone unless it can get priority
    timed(waiting=True)   waits for many minutes with long limits, so it starts first, and runs beside all others
"""

import fcntl
import functools
import math
import os
import statistics
import tempfile
from collections.abc import Generator, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from typing import Any

import psutil
import pytest

from tests.runner.priority import enter_group, priority_groups
from tests.runner.quick import is_quick

MAX_CORES = 8
"""More workers gain little, because each one collects all tests."""
LOCKS = pytest.StashKey[Path]()
GROUPS = pytest.StashKey[Path | None]()
TURN = pytest.StashKey[ExitStack]()


@functools.cache
def cores() -> int:
    """Return how many cores the tests use. A container may have a quota below the number of cores that it sees."""
    quota = MAX_CORES
    with suppress(OSError, ValueError):
        time, period = Path("/sys/fs/cgroup/cpu.max").read_text().split()
        quota = math.ceil(int(time) / int(period))
    return min(len(os.sched_getaffinity(0)), quota, MAX_CORES)


@pytest.hookimpl(optionalhook=True, tryfirst=True)
def pytest_xdist_auto_num_workers(config: pytest.Config) -> int:
    """Tests wait half of their time, so each core gets two workers. The further ones are for tests that mostly wait."""
    return 2 * cores() + (1 if is_quick(config) else 4)


def is_timed(item: pytest.Item) -> bool:
    return item.get_closest_marker("timed") is not None


def kind_of(item: pytest.Item) -> str:
    """Return `alone`, `waiting`, `timed` for any other timed test, or `plain`."""
    for kind in ("alone", "waiting"):
        if _is(item, kind):
            return kind
    return "timed" if is_timed(item) else "plain"


def phase(item: pytest.Item) -> int:
    """Return when a test runs: -1 before the ordinary tests, 0 among them, 1 after them."""
    if not is_timed(item):
        return 0
    return -1 if is_quick(item.config) or _is(item, "waiting") or has_priority(item) else 1


def has_priority(item: pytest.Item) -> bool:
    """Return whether a test runs beside the ordinary ones, and gets the processor before them."""
    return kind_of(item) == "timed" and item.config.stash[GROUPS] is not None


def pytest_configure(config: pytest.Config) -> None:
    if worker := getattr(config, "workerinput", None):
        config.stash[LOCKS] = Path(worker["locks"])
        config.stash[GROUPS] = Path(worker["groups"]) if worker["groups"] else None
        return
    folder = tempfile.TemporaryDirectory(prefix="dts-timed-")
    config.add_cleanup(folder.cleanup)
    config.stash[LOCKS] = Path(folder.name)
    config.stash[GROUPS] = None
    if getattr(config.option, "numprocesses", 0) and not is_quick(config):
        cleanup = ExitStack()
        config.add_cleanup(cleanup.close)
        config.stash[GROUPS] = cleanup.enter_context(priority_groups())


@pytest.hookimpl(optionalhook=True)
def pytest_configure_node(node: Any) -> None:
    """xdist calls this before it starts a worker."""
    node.workerinput["locks"] = str(node.config.stash[LOCKS])
    node.workerinput["groups"] = str(node.config.stash[GROUPS] or "")


@pytest.hookimpl(wrapper=True, tryfirst=True)
def pytest_runtest_protocol(item: pytest.Item, nextitem: pytest.Item | None) -> Generator[None, object, object]:
    """Wait for the test's turn before its timeout begins. A series of tests that run alone has one turn."""
    stash = item.config.stash
    if groups := stash[GROUPS]:
        enter_group(groups, timed=is_timed(item))
    if is_quick(item.config) or _is(item, "waiting"):
        return (yield)
    if TURN not in stash:
        needs_room = is_timed(item) and not has_priority(item)
        stash[TURN] = ExitStack()
        stash[TURN].enter_context(_turn(stash[LOCKS], timed=needs_room, alone=_runs_alone(item)))
    try:
        return (yield)
    finally:
        if not (_runs_alone(item) and nextitem and _runs_alone(nextitem)):
            stash[TURN].close()
            del stash[TURN]


def _runs_alone(item: pytest.Item) -> bool:
    return _is(item, "alone") or (_is(item, "bursts") and not has_priority(item))


def _is(item: pytest.Item, kind: str) -> bool:
    return any(mark.kwargs.get(kind) for mark in item.iter_markers("timed"))


@contextmanager
def _turn(folder: Path, *, timed: bool, alone: bool) -> Iterator[None]:
    """All running tests share the lock of `running`. The timed test that is next holds the lock of `next`."""
    # Unlike those of `flock`, these locks are not inherited by a fork that outlives the test.
    with (folder / "running").open("a+") as running:
        with (folder / "next").open("a") as next_test:
            if timed:
                fcntl.lockf(next_test, fcntl.LOCK_EX)
                _wait_for_room(running.fileno())
            fcntl.lockf(running, fcntl.LOCK_EX if alone else fcntl.LOCK_SH)
        yield


def _wait_for_room(running: int) -> None:
    """Wait until no test runs, or until most of a core has been idle for half a second."""
    idle: list[float] = []
    while len(idle) < 5 or statistics.mean(idle[-5:]) < 0.7:
        with suppress(BlockingIOError, PermissionError):
            fcntl.lockf(running, fcntl.LOCK_EX | fcntl.LOCK_NB)
            return
        idle.append(sum(1 - busy / 100 for busy in psutil.cpu_percent(0.1, percpu=True)))
