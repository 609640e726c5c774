"""The System of this checkout, and that of release 0.25.0 in a process of its own."""

import json
import os
import subprocess
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any, cast

from redis import Redis

from stage5_ops.automation.open_work.restore import mark_unknown_days
from stage5_ops.automation.open_work.services import OwedWorkScan
from tests.stage5.automation.ledger.system import System
from tests.upgrade.releases import unpack

OLD_RELEASE = "0.25.0"


def new_system(redis: Redis, now: int) -> System:
    return System(redis, now, OwedWorkScan, mark_unknown_days)


class OldRelease:
    """Has the methods of a System, and calls them in old_process.py."""

    def __init__(self, process: subprocess.Popen[str]) -> None:
        self._process = process

    def system(self, now: int) -> System:
        self._call("start", now)
        return cast(System, self)

    def __getattr__(self, name: str) -> Callable[..., Any]:
        return partial(self._call, name)

    def _call(self, name: str, *args: object, **options: object) -> Any:
        assert self._process.stdin
        assert self._process.stdout
        print(json.dumps([name, args, options]), file=self._process.stdin, flush=True)
        reply = json.loads(self._process.stdout.readline())
        if "error" in reply:
            raise RuntimeError(f"in release {OLD_RELEASE}: {reply['error']}")
        return reply["result"]


@contextmanager
def old_release(redis_url: str, folder: Path) -> Iterator[OldRelease]:
    """One process serves many seeds, because its start takes longer than a seed."""
    source = unpack(OLD_RELEASE, folder, leave_out="docs")
    command = [sys.executable, "-P", str(Path(__file__).with_name("old_process.py")), redis_url]
    env = os.environ | {"PYTHONPATH": str(source)}
    with subprocess.Popen(
        command, cwd=source, env=env, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as process:
        yield OldRelease(process)
