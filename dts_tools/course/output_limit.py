"""OutputLimit: stops a check in which a program prints too much. In a sandbox, its log is in memory."""

import os
import threading
from collections.abc import Mapping
from contextlib import suppress

from dts_tools.course.processes import processes_of
from dts_tools.course.programs import Program
from dts_tools.lab.processes import KILL, end

MEGABYTES = 10
MOST_BYTES = MEGABYTES * 1_000_000
LOOK_EVERY = 0.02


class OutputLimit:
    """Watches the logs of the check `run` in a thread, until `close`. `programs` may grow meanwhile."""

    def __init__(self, programs: Mapping[str, Program], run: str) -> None:
        self._programs = programs
        self._run = run
        self._closed = threading.Event()
        self._lock = threading.Lock()
        self._exceeded_by = ""
        threading.Thread(target=self._watch, name="output-limit", daemon=True).start()

    def enforce(self) -> str:
        """Return the name of the program that has printed too much, or ''. All programs have ended if there is one."""
        with self._lock:
            for program in list(self._programs.values()):
                with suppress(FileNotFoundError):
                    if program.log.stat().st_size > MOST_BYTES:
                        self._stop(program)
            return self._exceeded_by

    def close(self) -> None:
        self._closed.set()

    def _watch(self) -> None:
        while not self._closed.wait(LOOK_EVERY):
            self.enforce()

    def _stop(self, program: Program) -> None:
        self._exceeded_by = self._exceeded_by or program.name
        # The commands that it has started write to its log, too.
        end(list(processes_of(self._run)), KILL)
        os.truncate(program.log, MOST_BYTES)
