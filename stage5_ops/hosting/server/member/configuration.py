"""The configuration files of a member's Valkey and Sentinel. They are written again for each start."""

import hashlib
import re
from collections.abc import Sequence
from pathlib import Path

from stage5_ops.base.cluster import SERVICE, PrivateAddress
from stage5_ops.base.files import write_private
from stage5_ops.base.valkey import OPTIONS, PROCESS_OPTIONS
from stage5_ops.hosting.server.member.node_store import NOBODY, View

DOWN_AFTER_MS = 5000
FAILOVER_TIMEOUT_MS = 5000
"""An election without a winner is repeated after twice this time."""


class Configuration:
    """The password is only in these files, because all users can read a command line. Raises OSError."""

    def __init__(self, valkey: Path, sentinel: Path, address: PrivateAddress, password: str) -> None:
        self._valkey, self._sentinel = valkey / "valkey.conf", sentinel / "sentinel.conf"
        self._address, self._password = address, password

    def valkey(self, primary: PrivateAddress, *, sole: bool) -> list[str]:
        """Write Valkey's file, and return its arguments. A `sole` primary works without replicas."""
        lines = [
            # A replica logs in with its primary's address, so it can't copy another one until its member allows that.
            f"user {self._address} on >{self._password} +psync +replconf +ping",
            f"masteruser {NOBODY}",
            f"masterauth {self._password}",
            f"replica-announce-ip {self._address.host}",
            "replica-priority 0",
            f"min-replicas-to-write {int(not sole)}",
            "min-replicas-max-lag 10",
            # A lost link closes no connection.
            "repl-ping-replica-period 2",
            "repl-timeout 20",
            "tcp-keepalive 30",
            "shutdown-timeout 3",
        ]
        if primary != self._address:
            lines.append(f"replicaof {primary.host} {primary.port}")
        self._write(self._valkey, lines)
        return [self._valkey.name, *OPTIONS, "--port", str(self._address.port)]

    def sentinel(self, view: View, peers: Sequence[PrivateAddress]) -> list[str]:
        """Write the file of a Sentinel that knows exactly these peers, and return its arguments."""
        lines = [
            f"sentinel myid {_sentinel_id(self._address)}",
            f"sentinel announce-ip {self._address.host}",
            f"sentinel monitor {SERVICE} {view.primary.host} {view.primary.port} 2",
            f"sentinel auth-pass {SERVICE} {self._password}",
            f"sentinel down-after-milliseconds {SERVICE} {DOWN_AFTER_MS}",
            f"sentinel failover-timeout {SERVICE} {FAILOVER_TIMEOUT_MS}",
            # The replicas wait for each other before they copy a new primary.
            f"sentinel parallel-syncs {SERVICE} {len(peers) + 1}",
            # Without these it could vote twice in one election.
            *re.findall(r"^sentinel (?:current|leader)-epoch .*", self._saved(), re.MULTILINE),
            f"sentinel config-epoch {SERVICE} {view.epoch}",
        ]
        for member in (self._address, *peers):
            host, port = member.sentinel
            if member != self._address:
                lines.append(f"sentinel known-sentinel {SERVICE} {host} {port} {_sentinel_id(member)}")
            if member != view.primary:
                lines.append(f"sentinel known-replica {SERVICE} {host} {member.port}")
        self._write(self._sentinel, lines)
        return [self._sentinel.name, "--sentinel", *PROCESS_OPTIONS, "--port", str(self._address.sentinel.port)]

    def saved_view(self) -> View | None:
        """Return the view that the Sentinel has last written to its file."""
        text = self._saved()
        primary = re.search(rf"^sentinel monitor {SERVICE} (\S+) (\d+)", text, re.MULTILINE)
        epoch = re.search(rf"^sentinel config-epoch {SERVICE} (\d+)", text, re.MULTILINE)
        return View(int(epoch[1]), PrivateAddress(primary[1], int(primary[2]))) if primary and epoch else None

    def _saved(self) -> str:
        return self._sentinel.read_text(errors="replace") if self._sentinel.exists() else ""

    def _write(self, file: Path, lines: Sequence[str]) -> None:
        access = [f"bind {self._address.host}", f"requirepass {self._password}"]
        write_private(file, "\n".join([*access, *lines, ""]).encode())


def _sentinel_id(member: PrivateAddress) -> str:
    """A machine with a new disk keeps its id. The other Sentinels would count an old id as a voter for ever."""
    return hashlib.sha256(str(member).encode()).hexdigest()[:40]
