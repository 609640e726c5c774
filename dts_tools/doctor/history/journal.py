"""Reads the journals that tasks write themselves, so that no bug in dts can affect them.

    clock <seconds since 1970 when this machine was started> <host>       once, as the first line
    start <task id> <attempt> <pid> <seconds since this machine was started>
    end <task id> <attempt> <pid> <seconds since this machine was started>

Each line is written at once to a file opened for appending (`>>` in a shell), so that lines of several tasks never mix.
Tasks get their id and attempt from TASK_ID and TASK_ATTEMPT, and the time from the first word of /proc/uptime.
For a task with `http`, the application writes `called` for each request, and `answered` before a whole, good answer.
"""

import time
from collections import defaultdict
from collections.abc import Iterator, Mapping
from pathlib import Path

from common.domain.errors import BadMessage
from common.text.decoding import as_utf8
from dts_tools.doctor.history.records import JournalLine

FILES = "*journal"
"""The names of journals in a directory."""


def clock_line(host: str = "") -> str:
    """Return the first line for a journal on this machine."""
    return f"clock {time.time() - time.clock_gettime(time.CLOCK_BOOTTIME):.3f} {host}".rstrip()


def read_lines(path: Path) -> Iterator[JournalLine]:
    """Yield the lines of a file in order. Raises BadMessage with the number of the invalid line."""
    started, host = 0.0, path.name
    with path.open("rb") as file:
        for number, raw in enumerate(as_utf8(file), 1):
            text = raw.decode(errors="replace")
            words = text.split()
            if not words:
                continue
            try:
                if words[:1] == ["clock"]:
                    started, host = float(words[1]), " ".join(words[2:]) or host
                    continue
                what, task_id, attempt, pid, at = words
                wall = started + float(at) if started else 0.0
                yield JournalLine(what, task_id, int(attempt), int(pid), float(at), wall, host)
            except ValueError, IndexError:
                raise BadMessage(f"{path}, line {number}: {text.strip()[:80]!r} is not a line of a journal") from None


def read_journal(place: Path) -> Mapping[str, list[JournalLine]]:
    """Return all lines of a file, or of the journals in a directory, by task id. Raises BadMessage and OSError."""
    found: dict[str, list[JournalLine]] = defaultdict(list)
    for path in sorted(place.glob(FILES)) if place.is_dir() else [place]:
        for line in read_lines(path):
            found[line.task_id].append(line)
    return found
