"""The agents whose release is older than the server's. They keep working, so they are not a problem."""

import re
from typing import TypedDict

from common.store.tasks import TaskStore


class OlderAgent(TypedDict):
    """A live agent whose release is older than the server's."""

    agent: str
    version: str
    serverVersion: str


def find_older_agents(store: TaskStore, projects: frozenset[str] | None = None) -> list[OlderAgent]:
    """Return them by name: all, or those that these projects may use. Raises Unavailable.

    An agent must not be newer than any server. So while servers are being upgraded, the oldest one counts.
    """
    server_versions = [version for version in store.running_versions() if _numbers(version)]
    if not server_versions:
        return []
    server_version = min(server_versions, key=_numbers)
    machines = store.ownerships()
    names = [name for name in store.agents() if machines[name].is_seen_by(projects)]
    older: list[OlderAgent] = []
    for name, lease in store.leases(names).items():
        version = lease.get("version", "")
        if _numbers(version) and _numbers(version) < _numbers(server_version):
            older.append({"agent": name, "version": version, "serverVersion": server_version})
    return older


def _numbers(version: str) -> tuple[int, ...]:
    """Return (0, 26, 1) for 0.26.1, and () for a text that is no release of dts. Custom agents may send any text."""
    found = re.match(r"(\d{1,9})\.(\d{1,9})\.(\d{1,9})", version)
    return tuple(map(int, found.groups())) if found else ()
