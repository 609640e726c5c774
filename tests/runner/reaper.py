"""Runs a worker of pytest as `python ARGUMENT…` would, and adopts its orphans.

Tests kill most of their servers. Process 1 would get the children of these, and their processor time with them.
"""

import ctypes
import os
import signal
import sys

PR_SET_CHILD_SUBREAPER = 36


def main() -> int:
    if ctypes.CDLL(None, use_errno=True).prctl(PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0):
        raise OSError(ctypes.get_errno(), "prctl has failed")
    worker = os.posix_spawn(sys.executable, [sys.executable, *sys.argv[1:]], os.environ)
    # The worker answers Ctrl-C, and xdist notices its end by its pipes.
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    os.closerange(0, 2)
    while True:
        pid, status = os.wait()
        if pid == worker:
            return os.waitstatus_to_exitcode(status)


if __name__ == "__main__":
    sys.exit(main())
