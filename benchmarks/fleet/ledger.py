"""The tasks of the benchmark, and the agents' own record of what happened to them."""

import re
import shlex
from collections import Counter
from dataclasses import dataclass, field
from pathlib import Path

ENDLESS = 3600
"""The seconds of a task that runs until it is dismissed."""


@dataclass(frozen=True, slots=True)
class Work:
    """A task that sleeps for whole seconds. If it `prints`, it prints a line at the beginning of each."""

    seconds: int
    prints: bool = False

    @classmethod
    def of(cls, command: str) -> Work:
        """Read a command that `Ledger.command` has made."""
        seconds = re.search(r"-lt (\d+)", command)
        assert seconds, command
        return cls(int(seconds[1]), "echo line" in command)


def line(number: int) -> str:
    return f"line {number}\n"


@dataclass(slots=True)
class Traffic:
    """What the simulated agents have seen during one measurement. Requests are counted by their names."""

    answered: Counter[str] = field(default_factory=Counter)
    timeouts: Counter[str] = field(default_factory=Counter)
    refusals: Counter[str] = field(default_factory=Counter)
    """Answers like 429 and 503, after which an agent tries again."""
    cut: Counter[str] = field(default_factory=Counter)
    """Requests whose connection was refused or closed."""
    connections: int = 0
    longest_gap: float = 0.0
    """The most seconds from the sending of one successful renewal until the answer to the next."""
    longest_lag: float = 0.0
    """By how many seconds the simulation itself was late."""


class Ledger:
    """Simulated agents write to its fields, and the tasks of real agents to files in `folder`."""

    def __init__(self, folder: Path) -> None:
        self.traffic = Traffic()
        self.starts: Counter[str] = Counter()
        self.started_at: dict[str, float] = {}
        self.printed: dict[str, int] = {}
        """How many lines each ended task has printed."""
        self.finished = 0
        """How many results the server has confirmed."""
        self.lost_leases = 0
        self.gaps = 0
        """How often the server lacked output that it had confirmed."""
        self.dismissed = False
        self._starts = folder / "starts"
        self._ends = folder / "ends"
        self._dismissal = folder / "dismissed"
        self._starts.touch()
        self._ends.touch()

    def command(self, work: Work) -> str:
        """Return the command for the shell of a real agent."""
        starts, ends, dismissal = (shlex.quote(str(path)) for path in (self._starts, self._ends, self._dismissal))
        printing = "lines=$i; echo line $i;" if work.prints else ""
        return (
            f"echo $TASK_ID >> {starts}; i=0; lines=0; "
            f"while [ $i -lt {work.seconds} ] && [ ! -e {dismissal} ]; do i=$((i+1)); {printing} sleep 1; done; "
            f"echo $TASK_ID $lines >> {ends}"
        )

    def dismiss(self) -> None:
        """Let all tasks end successfully within a second, until `resume` is called."""
        self.dismissed = True
        self._dismissal.touch()

    def resume(self) -> None:
        self.dismissed = False
        self._dismissal.unlink()

    def real_starts(self) -> Counter[str]:
        return Counter(self._starts.read_text().split())

    def real_printed(self) -> dict[str, int]:
        return {task_id: int(lines) for task_id, lines in map(str.split, self._ends.read_text().splitlines())}

    def all_finished(self) -> int:
        return self.finished + self._ends.read_bytes().count(b"\n")
