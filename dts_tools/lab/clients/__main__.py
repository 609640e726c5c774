"""What a launcher runs: `python -m dts_tools.lab.clients NAME [ARGUMENT]...`."""

import os
import signal
import sys

from dts_tools.lab.clients import java_tools
from dts_tools.lab.clients.launchers import find_original


def main(name: str, arguments: list[str]) -> int:
    """Run a client, and return its exit code."""
    # End silently at Ctrl-C and in `| head`, like the originals.
    signal.signal(signal.SIGINT, signal.SIG_DFL)
    signal.signal(signal.SIGPIPE, signal.SIG_DFL)
    # A launcher must not hide a program that was installed after it.
    if original := find_original(name):
        os.execv(original, [original, *arguments])  # noqa: S606
    if name == "redis-cli":
        from dts_tools.lab.clients import redis_cli

        return redis_cli.main(arguments)
    if name == "curl":
        from dts_tools.lab.clients import curl

        return curl.main(arguments)
    return java_tools.run(name, arguments)


if __name__ == "__main__":
    sys.exit(main(sys.argv[1], sys.argv[2:]))
