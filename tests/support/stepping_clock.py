"""Sets the clock of chosen Redis servers and Sentinels back, without changing that of the machine."""

import subprocess
from pathlib import Path

from tests.support.needs import require

_SOURCE = """
#include <errno.h>
#include <sys/time.h>
#include <time.h>
#include <unistd.h>

int gettimeofday(struct timeval *result, void *zone) {
    struct timespec now;
    int error = errno;
    clock_gettime(CLOCK_REALTIME, &now);
    result->tv_sec = now.tv_sec - (access(FLAG, F_OK) ? 0 : 600);
    result->tv_usec = now.tv_nsec / 1000;
    errno = error;
    return 0;
}
"""


class SteppingClock:
    """The clock of the programs that start with `library` in LD_PRELOAD."""

    def __init__(self, folder: Path) -> None:
        require("cc")
        self.library, self._flag = str(folder / "clock.so"), folder / "stepped-back"
        command = ["cc", "-shared", "-fPIC", f'-DFLAG="{self._flag}"', "-o", self.library, "-xc", "-"]
        subprocess.run(command, input=_SOURCE, text=True, check=True)

    def step_back(self) -> None:
        """Set it back by ten minutes."""
        self._flag.touch()
