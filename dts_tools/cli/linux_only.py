"""The commands that need Linux. On other systems they are refused before they read an option."""

from collections.abc import Sequence

from common.process.linux import require_linux

LEARN = "`dts tiny 1` and `dts learn` work on macOS."
CLIENT = "From here, `dts login URL` connects to a server that runs on Linux."
LINUX_ONLY = {
    "up": LEARN,
    "demo": LEARN,
    "replay": LEARN,
    "bench": "",
    "monitor": "",
    "launcher": "",
    "server": CLIENT,
    "service": CLIENT,
    "backup": "Or run it on the server's machine.",
    "restore": "Or run it on the server's machine.",
    "agent join": "",
    "agent run": "",
}
"""Each with all its subcommands, and with a sentence on what to do instead."""


def check_platform(words: Sequence[str]) -> None:
    """Raise NeedsLinux if this command line, without `dts`, can't run on this system. Help is always shown."""
    if {"-h", "--help"} & set(words):
        return
    for name in (words[0], " ".join(words[:2])):
        if name in LINUX_ONLY:
            require_linux(f"`dts {name}`", LINUX_ONLY[name])
