"""Checks whether agents can see all processes of their tasks: with hidepid, /proc hides some from ordinary users."""

import os
from pathlib import Path

from common.executors.containment.processes import HIDEPID_ADVICE
from dts_tools.doctor.verdicts import CheckResult, ok, unknown, warn

NAME = "hidden processes"
CAP_SYS_PTRACE = 1 << 19
"""With this capability, all processes are visible."""


def check_proc(proc: Path = Path("/proc")) -> CheckResult:
    """Check without changing anything. `proc` is that of this machine."""
    try:
        options = _options((proc / "self" / "mountinfo").read_text())
        status = dict(line.split(":", 1) for line in (proc / "self" / "status").read_text().splitlines())
        capable = int(status["CapEff"], 16) & CAP_SYS_PTRACE
    except (OSError, ValueError, KeyError) as error:
        return unknown(NAME, f"unknown: {error!r}", HIDEPID_ADVICE)
    hidden = options.get("hidepid", "off")
    if hidden in ("off", "0") or capable:
        return ok(NAME, "none: /proc shows this user all processes")
    if hidden not in ("ptraceable", "4") and int(options.get("gid", 0)) in {os.getegid(), *os.getgroups()}:
        return ok(NAME, f"none: /proc is mounted with hidepid={hidden}, but this user's group is excepted")
    return warn(
        NAME,
        f"/proc is mounted with hidepid={hidden}: agents can't see whether all processes of a task have ended",
        HIDEPID_ADVICE,
    )


def _options(mountinfo: str) -> dict[str, str]:
    """Return the mount options of /proc; if it was mounted several times, the last ones."""
    found: dict[str, str] = {}
    for line in mountinfo.splitlines():
        mount, _, source = line.partition(" - ")
        kind, _, options = source.split(" ", 2)
        if kind == "proc" and mount.split(" ")[4] == "/proc":
            found = {name: value for name, _, value in (option.partition("=") for option in options.split(","))}
    return found
