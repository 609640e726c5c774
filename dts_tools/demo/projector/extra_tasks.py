"""Sends a few tasks after each manual fault: an idle system would show no lag."""

import itertools
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress

from common.domain.errors import Unavailable
from dts_tools.demo.engine.actions import Push
from dts_tools.demo.engine.worlds import World
from dts_tools.demo.projector.view import ProjectorView
from dts_tools.lab.cluster.manual_faults import ManualFaults

TASKS = 8
"""How many tasks follow a fault."""
SUBMIT_INTERVAL = 1.0
"""Seconds between two tasks."""


@contextmanager
def sending_extra_tasks(world: World, manual: ManualFaults, view: ProjectorView) -> Iterator[None]:
    """Send them during the block, but only while the demo waits: its claims count tasks and messages."""
    ended = threading.Event()

    def send() -> None:
        # The observer follows the tasks that got their ids from its own names.
        names = view.look().names
        numbers = itertools.count(1)
        known = left = 0
        while not ended.wait(SUBMIT_INTERVAL):
            if not view.waits:
                left = 0
                continue
            faults = len(manual.read())
            if faults > known:
                known = faults
                left = TASKS
            if left:
                left -= 1
                with suppress(Unavailable):
                    Push(f"extra-{next(numbers)}", "sleep 0.3; echo extra").perform(world, names)

    sender = threading.Thread(target=send, name="projector-tasks", daemon=True)
    sender.start()
    try:
        yield
    finally:
        ended.set()
        sender.join()
