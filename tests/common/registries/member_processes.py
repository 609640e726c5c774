"""Runs such holders in processes that tests can kill and freeze."""

import json
import os
import signal
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from dts_tools.lab.processes import find
from dts_tools.lab.until import until
from tests.support.forks import ROOT, Program

MEMBER = Program(
    "member",
    "tests.common.registries.member_process:main",
    "tests.common.registries.member_process",
    "common.registries.zookeeper.registry",
)
WITHIN = 45.0


class MemberProcess:
    """One process of tests.common.registries.member_process. It ends with this process, which closes its stdin."""

    def __init__(self, told: Path, member: str, boot: str, settings: Mapping[str, str]) -> None:
        self._told = told
        reading, writing = os.pipe()
        self._stdin = os.fdopen(writing, "wb")
        with told.open("wb") as out, os.fdopen(reading):
            self._process = MEMBER.start([member, boot], settings, ROOT, out.fileno(), 2, reading)

    def events(self, event: str) -> list[dict[str, Any]]:
        """Return all events of a kind so far."""
        lines = self._told.read_text().split("\n")[:-1]
        return [told for line in lines if (told := json.loads(line))["event"] == event]

    def told(self, event: str, times: int = 1) -> dict[str, Any]:
        """Wait until an event has occurred this many times, and return the last one."""
        return until(lambda: self.events(event)[times - 1 :], WITHIN, what=f"{times} times {event!r}")[-1]

    def kill(self) -> None:
        self._process.kill()
        self._process.wait()

    def freeze(self) -> None:
        """Stop all of its threads before returning."""
        os.kill(self._process.pid, signal.SIGSTOP)
        until(lambda: (process := find(self._process.pid)) and process.frozen(), every=0.001)

    def thaw(self) -> None:
        os.kill(self._process.pid, signal.SIGCONT)

    def close(self) -> None:
        """Let it end normally, without waiting."""
        self._stdin.close()

    def end(self) -> None:
        self.close()
        self.kill()


StartMember = Callable[..., MemberProcess]


@contextmanager
def member_processes(settings: Mapping[str, str]) -> Iterator[StartMember]:
    """Starts holders during the block, with these settings, like `start("agent-1", "b1")`."""
    with ExitStack() as cleanup:
        folder = Path(cleanup.enter_context(TemporaryDirectory(prefix="dts-holders-")))
        started: list[MemberProcess] = []

        def start(member: str, boot: str, **other: str) -> MemberProcess:
            holder = MemberProcess(folder / str(len(started)), member, boot, {**settings, **other})
            started.append(holder)
            cleanup.callback(holder.end)
            return holder

        yield start
