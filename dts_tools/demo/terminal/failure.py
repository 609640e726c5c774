"""What a failed demo keeps, so that people can find the cause."""

import shutil
import tempfile
import time
from pathlib import Path

from dts_tools.demo.engine.worlds import ClusterWorld, World
from dts_tools.demo.terminal.keyboard import Pressed
from dts_tools.demo.terminal.pace import QUIT
from dts_tools.lab.home import Home

KEPT_MINUTES = 15
"""How long the system of a failed demo runs if nobody ends it."""


def save_logs(world: World) -> Path:
    """Copy the logs of all members to a new folder that only this user can read, and return it. Raises OSError."""
    folder = Path(tempfile.mkdtemp(prefix="dts-demo-logs-"))
    for member in world.members():
        copy = folder / f"{member.name}.log"
        if isinstance(world, ClusterWorld):
            shutil.copyfile(Home(world.home).log(member.name), copy)
        else:
            copy.write_text("".join(f"{line}\n" for line in world.said(member.name)), encoding="utf-8")
    return folder


def wait_for_quit(pressed: Pressed) -> None:
    """Wait for q, at most KEPT_MINUTES. Other keys are ignored, because a presenter presses them out of habit."""
    deadline = time.monotonic() + 60 * KEPT_MINUTES
    while (left := deadline - time.monotonic()) > 0:
        key = pressed(left)
        if not key or key in QUIT:
            return
