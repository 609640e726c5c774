"""Tasks whose commands write into a file when they begin and end, with the number of the attempt.

So a check knows what really ran, whatever a student's program has stored.
"""

from dataclasses import dataclass
from pathlib import Path

from common.process.linux import is_linux

BEGIN, END = "begin", "end"
NOTES = "DTS_LEARN_NOTES"
ONLY_FIRST = "[ $TASK_ATTEMPT -gt 1 ] || exec sleep 60; echo by $TASK_ATTEMPT"
"""A command of which only the first attempt takes long."""


@dataclass(frozen=True, slots=True)
class JournalEntry:
    """One line of such a file: what happened, in which attempt, and the pid."""

    what: str
    attempt: str
    pid: int


@dataclass(frozen=True, slots=True)
class JournaledTask:
    """A task: its id, its command as it is shown to students, and its file."""

    id: str
    shown: str
    notes: Path
    held: bool = False
    """Whether its command waits until `go_on` is called, so that a check can look while it runs."""

    @property
    def content(self) -> str:
        """The complete command, as it is sent."""
        # The path is also in the environment of all its processes, so the check finds them.
        notes = f"export {NOTES}='{self.notes}'"
        if not is_linux():
            # macOS hides the environment of `sh` and `sleep`, but shows their open files.
            notes += f'; exec 8>>"${NOTES}"'
        wait = f'until [ -e "${NOTES}.go" ]; do sleep 0.05; done; ' if self.held else ""
        # The end is noted after a failure too, and the agents of dts would stop there.
        return f"{notes}; set +e; {_note(BEGIN)}; {wait}{self.shown}; code=$?; {_note(END)}; exit $code"

    @property
    def key(self) -> str:
        """The key of its hash in Redis."""
        return f"task:{self.id}"

    def noted(self) -> list[JournalEntry]:
        """Return all lines of its file, oldest first."""
        try:
            lines = self.notes.read_text().splitlines()
        except OSError:
            return []
        return [JournalEntry(word, attempt, int(pid)) for word, attempt, pid in (line.split(",") for line in lines)]

    def seen(self, what: str = BEGIN) -> list[JournalEntry]:
        """Return its lines with this word."""
        return [note for note in self.noted() if note.what == what]

    def go_on(self) -> None:
        """Let a held command continue."""
        self._gate.touch()

    def hold(self) -> None:
        """Let the next attempt of a held command wait again."""
        self._gate.unlink()

    @property
    def _gate(self) -> Path:
        return self.notes.with_name(f"{self.notes.name}.go")


def _note(what: str) -> str:
    return f'echo "{what},$TASK_ATTEMPT,$$" >> "${NOTES}"'
