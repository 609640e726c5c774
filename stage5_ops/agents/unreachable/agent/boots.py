"""BootRecords: a file for each boot, from which later boots prove that none of its processes is left.

The store releases the `wait` attempts of a boot only on such a proof, so only what is certain counts:

| proof | how it is known |
|---|---|
| `agent` | the boot ended its tasks itself, and wrote that down |
| `fence` | its fence killed all its descendants |
| `reboot` | it ran on this machine, which was restarted since |
| `recovery` | it is dead, had control groups, and these are empty now; or its container has ended |

A copy of the file proves only the first two, because the original boot may still run. Servers refuse a lease
with a proof whose name they don't know, so the end of a container has no name of its own.
"""

import contextlib
import fcntl
import json
import logging
import os
from collections.abc import Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path

from common.executors.containment.escapes import abandoned_processes
from common.executors.containment.orphans import kill_by_environment
from common.executors.containment.stale_groups import AGENT_CGROUP, BOOT_CGROUP_PREFIX, kill_groups
from stage1_mvp.agent.safety.fence import KillResult
from stage5_ops.agents.unreachable.agent.container import has_ended, own_lock
from stage5_ops.agents.unreachable.agent.machine import MachineIdentity

log = logging.getLogger("dts.outage")

KEPT = 20
"""How many earlier boots are remembered."""
PROOFS = ("agent", "fence", "reboot", "recovery")


@dataclass(frozen=True, slots=True)
class _Record:
    machine: str = ""
    kernel: str = ""
    namespace: str = ""
    inode: int = 0
    """Of the file itself. A copy has another one."""
    groups: Sequence[str] = ()
    ended: str = ""
    """The proof, once there is one."""
    container: str = ""
    """The id of its container's lock."""

    def to_json(self) -> str:
        # Empty fields are left out. They are the defaults when the record is read.
        return json.dumps({name: value for name, value in asdict(self).items() if value})


class BootRecords:
    """The records in `directory`, for the boot `boot`. Errors of the disk are logged: they only delay a task."""

    def __init__(self, directory: Path, boot: str, identity: MachineIdentity) -> None:
        self._directory, self._boot, self._identity = directory, boot, identity
        self._lock: int | None = None

    def proofs(self, fenced: KillResult | None) -> dict[str, str]:
        """Return the proof for each earlier boot that has one, oldest first. Kills what dead boots have left running.

        `fenced` is what the fence did last. May block for seconds.
        """
        found: dict[str, str] = {}
        by_fence = fenced.boot_id if fenced and fenced.proof.certain else ""
        try:
            paths = sorted(self._directory.glob("*.json"), key=lambda path: (path.stat().st_mtime_ns, path))
            for path in paths[:-KEPT]:
                path.unlink(missing_ok=True)
            found = {path.stem: self._prove(path, by_fence) for path in paths[-KEPT:]}
        except OSError as error:
            log.warning("the records of earlier boots can't be read: %s: %s", self._directory, error.strerror)
        if by_fence:
            found[by_fence] = "fence"
        return {boot: proof for boot, proof in list(found.items())[-KEPT:] if proof}

    def open(self, groups: Sequence[Path]) -> None:
        """Write this boot's record, locked while the boot lives. `groups` are the parents of its control groups."""
        try:
            self._directory.mkdir(0o700, parents=True, exist_ok=True)
            self._lock = os.open(self._path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600)
            fcntl.flock(self._lock, fcntl.LOCK_EX)
            record = _Record(
                **asdict(self._identity),
                inode=os.fstat(self._lock).st_ino,
                groups=list(map(str, groups)),
                container=own_lock(self._directory.parent),
            )
            os.write(self._lock, record.to_json().encode())
            # It is needed most after a power cut.
            os.fsync(self._lock)
        except OSError as error:
            log.warning("this boot can't be recorded: %s: %s", self._path, error.strerror)

    def ended(self) -> None:
        """Note that this boot has ended all its tasks. That counts after `leave`, when its spool is free, too."""
        if self._lock is not None:
            with contextlib.suppress(OSError):
                # In place, so that it stays locked.
                os.ftruncate(self._lock, os.pwrite(self._lock, json.dumps({"ended": "agent"}).encode(), 0))

    def leave(self) -> None:
        """Unlock the record, as the death of this process does."""
        if self._lock is not None:
            os.close(self._lock)
            self._lock = None

    @property
    def _path(self) -> Path:
        return self._directory / f"{self._boot}.json"

    def _prove(self, path: Path, by_fence: str) -> str:
        with path.open("rb") as file:
            if not _unlocked(file.fileno()):
                return ""
            try:
                record = _Record(**json.load(file))
            except ValueError, TypeError:
                record = _Record()
            if record.ended in PROOFS:
                return record.ended
            if path.stem == by_fence:
                proof = "fence"
            elif record.inode == os.fstat(file.fileno()).st_ino:
                proof = self._of_dead_boot(path.stem, record, os.fstat(file.fileno()).st_mtime)
            else:
                proof = ""
        if proof:
            _note(path, replace(record, ended=proof, container=""))
        return proof

    def _of_dead_boot(self, boot: str, record: _Record, began: float) -> str:
        here = self._identity
        if not (record.kernel and here.kernel):
            return ""
        if record.kernel != here.kernel:
            return "reboot" if here.machine and record.machine == here.machine else ""
        if record.container and has_ended(self._directory.parent, str(record.container)):
            log.info("the container of the earlier boot %s has ended, and so have its tasks", boot)
            return "recovery"
        # Tasks may be able to write to the file, so only groups with this boot's name are touched.
        groups = [Path(group) for group in record.groups if Path(group).name == f"{BOOT_CGROUP_PREFIX}{boot}"]
        if not groups or record.namespace != here.namespace:
            # A search in /proc misses processes that have changed their environment.
            return ""
        kill_groups(groups)
        kill_by_environment({"DTS_BOOT": boot}, except_pid=os.getpid())
        if abandoned := abandoned_processes(began):
            log.warning(
                "processes of an earlier boot's tasks, like containers, may still run: pid %s. "
                "End them, so that the tasks of that boot can start again",
                ", ".join(map(str, abandoned)),
            )
            return ""
        return "" if any(map(_has_attempts, groups)) else "recovery"


def _unlocked(file: int) -> bool:
    try:
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except BlockingIOError:
        return False
    return True


def _has_attempts(base: Path) -> bool:
    """Return whether the group of an attempt is left. The kernel removes only empty groups."""
    try:
        return any(group.is_dir() and group.name != AGENT_CGROUP for group in base.iterdir())
    except FileNotFoundError:
        return False


def _note(path: Path, record: _Record) -> None:
    """Replace a record in one step. It keeps its time, by which records are sorted."""
    new = path.with_suffix(".new")
    with contextlib.suppress(OSError):
        before = path.stat()
        new.write_text(record.to_json())
        os.utime(new, ns=(before.st_atime_ns, before.st_mtime_ns))
        new.replace(path)
