"""What the kernel says about this machine: which one it is, when it was started, and how long it slept."""

import contextlib
import hashlib
import socket
import time
from dataclasses import dataclass
from pathlib import Path


@dataclass(frozen=True, slots=True)
class MachineIdentity:
    """Where a boot runs. Each field is '' if it is unknown."""

    machine: str
    """Stays the same when the machine is restarted. A hash, because the machine's id is confidential."""
    kernel: str
    """Changes each time the machine is started."""
    namespace: str
    """Processes in another PID namespace, such as another container, can't be seen."""


def machine_identity() -> MachineIdentity:
    """Return the identity of this machine."""
    machine_id = _read("/etc/machine-id")
    # Clones of a virtual machine often share their machine-id. Then name or firmware tell them apart.
    parts = [machine_id, socket.gethostname(), _read("/sys/class/dmi/id/product_uuid")]
    machine = hashlib.sha256("\n".join(["dts", *parts]).encode()).hexdigest() if machine_id else ""
    namespace = ""
    with contextlib.suppress(OSError):
        namespace = str(Path("/proc/self/ns/pid").readlink())
    return MachineIdentity(machine, _read("/proc/sys/kernel/random/boot_id"), namespace)


def seconds_suspended() -> float:
    """Return for how long the machine was suspended since it started. The monotonic clock leaves that time out."""
    if not hasattr(time, "CLOCK_BOOTTIME"):
        return 0.0
    # In this order, a pause between the two calls makes the result smaller, and never looks like a suspension.
    return max(0.0, time.clock_gettime(time.CLOCK_BOOTTIME) - time.monotonic())


def _read(path: str) -> str:
    try:
        return Path(path).read_text().strip()
    except OSError, UnicodeError:
        return ""
