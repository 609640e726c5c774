"""Stops a cluster when the process that owns it has ended, even by SIGKILL.

    python -m dts_tools.lab.cluster.guard HOME OWNER keep|delete|temporary

The guard reads from a pipe to which only the owner can write. When the owner ends, the kernel closes the pipe, and
the guard stops the cluster. It runs in its own session, so that Ctrl-C in the terminal does not reach it.
"""

import contextlib
import os
import secrets
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

DISMISSED = b"dismissed"
WAITING = ("/bin/sh", "-c", f'read -r word; [ "$word" = {DISMISSED.decode()} ] || exec "$@"', "sh")
"""A shell does the waiting, so Python starts only if there is something to stop."""


class ClusterGuard:
    """Stops the cluster in `home` when this process ends, unless `dismiss` is called before.

    A `temporary` home is deleted too, with all its files.
    """

    def __init__(self, home: Path, *, keep_data: bool = False, temporary: bool = False) -> None:
        from dts_tools.lab.home import MARK

        # If this process runs in a task of another cluster, stopping that cluster must not kill the guard.
        environment = {name: value for name, value in os.environ.items() if name != MARK}
        arguments = [str(home), str(os.getpid()), "temporary" if temporary else "keep" if keep_data else "delete"]
        command = [*WAITING, sys.executable, "-P", "-m", "dts_tools.lab.cluster.guard", *arguments]
        quiet = subprocess.DEVNULL
        self._process = subprocess.Popen(
            command, env=environment, stdin=subprocess.PIPE, stdout=quiet, stderr=quiet, start_new_session=True
        )

    def dismiss(self) -> None:
        """End the guard without stopping anything: the home may already have another cluster."""
        self._process.communicate(DISMISSED)


@contextlib.contextmanager
def temporary_home() -> Iterator[Path]:
    """Create a private directory for the block. Afterwards, stop what runs there and delete it.

    If this process is killed, or a Ctrl-C interrupts the removal, a guard finishes it.
    """
    from dts_tools.lab.cluster.teardown import discard

    # With mkdtemp, a Ctrl-C could come when the directory exists and its name is not known yet.
    home = Path(tempfile.gettempdir(), f"dts-{secrets.token_hex(4)}")
    try:
        home.mkdir(0o700)
        guard = ClusterGuard(home, temporary=True)
    except BaseException:
        with contextlib.suppress(OSError):
            home.rmdir()
        raise
    try:
        yield home
    finally:
        discard(home)
        guard.dismiss()


def main(home: Path, owner: str = "0", data: str = "delete") -> None:
    """Wait until the owner ends, then stop its cluster, unless a new one has taken over the home meanwhile."""
    if sys.stdin.buffer.read() == DISMISSED:
        return
    from dts_tools.lab.cluster.teardown import discard, tear_down
    from dts_tools.lab.home import Home

    if data == "temporary":
        discard(home)
    else:
        tear_down(Home(home), keep_data=data == "keep", owner=int(owner))


if __name__ == "__main__":
    main(Path(sys.argv[1]), *sys.argv[2:])
