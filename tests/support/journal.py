"""A journal that tasks write themselves, independent of dts: each start and end, and any overlap."""

import time
from collections import Counter
from collections.abc import Mapping
from pathlib import Path

from dts_tools.doctor.history.journal import clock_line, read_journal, read_lines
from dts_tools.doctor.history.records import JournalLine

ENDLESS_AT_FIRST = "$((TASK_ATTEMPT > 1 ? 0 : 60))"


class Journal:
    """A file to which tasks append whole lines."""

    def __init__(self, directory: Path) -> None:
        self._path = directory / "journal"
        self._path.write_text(f"{clock_line()}\n")
        self._locks = directory

    def task(self, seconds: float | str = 0, meanwhile: str = ":") -> str:
        """Return a command that writes its start and end, and whether another attempt runs at the same time.

        In between it runs `meanwhile`, then sleeps. `seconds` can be ENDLESS_AT_FIRST.

        All processes of an attempt hold its lock, so the lock is free only after the last one has ended.
        """
        note = f'"$TASK_ID $TASK_ATTEMPT $$ $at" >> {self._path}'
        now = "read at _ < /proc/uptime"
        return (
            f"exec 9> {self._locks}/$TASK_ID.lock; {now}; flock -n 9 || echo overlap {note}; "
            f"echo start {note}; {meanwhile}; sleep {seconds}; {now}; echo end {note}"
        )

    @property
    def checkpoint(self) -> str:
        """Return a command for `meanwhile` that writes progress, and notes whether it has found none (I49)."""
        note = f'"$TASK_ID $TASK_ATTEMPT $$ $at" >> {self._path}'
        return (
            f'test -s "$TASK_PROGRESS" || echo afresh {note}; '
            f'echo "$TASK_ATTEMPT/50" > "$TASK_PROGRESS" && echo checkpoint {note}'
        )

    @property
    def daemon(self) -> str:
        """Return a command that leaves a daemon without its task's session, variables and parent.

        It writes its pid as "daemon", and holds the lock of its attempt.
        """
        note = f"read at _ < /proc/uptime; echo daemon $TASK_ID $TASK_ATTEMPT '$$ $at' >> {self._path}"
        start = f'env -i setsid sh -c "setsid sh -c \\"{note}; exec sleep 60\\" &" > /dev/null 2>&1'
        return f'{start}; : "# dts: ignore[background]"'

    def until_started(self, count: int) -> str:
        """Return a command that waits until so many attempts have started."""
        return f"until [ $(grep -c ^start {self._path}) -ge {count} ]; do sleep 0.02; done"

    @property
    def gate(self) -> str:
        """Return a command that waits for `open_gate`."""
        return f"until [ -e {self._path}.open ]; do sleep 0.02; done"

    def open_gate(self) -> None:
        self._path.with_suffix(".open").touch()

    def note(self, what: str, task_id: str, attempt: int) -> None:
        """Write a line for a task that has no command."""
        with self._path.open("a") as file:
            file.write(f"{what} {task_id} {attempt} 0 {uptime():.2f}\n")

    def lines(self) -> list[JournalLine]:
        return list(read_lines(self._path))

    def by_task(self) -> Mapping[str, list[JournalLine]]:
        return read_journal(self._path)

    def starts(self) -> list[str]:
        """Return the ids of the tasks in the order of their starts."""
        return [line.task_id for line in self.lines() if line.what == "start"]

    def most_at_once(self) -> int:
        now = most = 0
        for line in self.lines():
            now += {"start": 1, "end": -1}.get(line.what, 0)
            most = max(most, now)
        return most

    def check(self) -> None:
        """Check that attempts of a task never overlapped, and that no attempt started twice."""
        lines = self.lines()
        assert [line for line in lines if line.what == "overlap"] == []
        starts = Counter((line.task_id, line.attempt) for line in lines if line.what == "start")
        assert [start for start, times in starts.items() if times > 1] == []


def uptime() -> float:
    """Return the seconds since this machine was started, the clock of the journal and of process start times."""
    return time.clock_gettime(time.CLOCK_BOOTTIME)
