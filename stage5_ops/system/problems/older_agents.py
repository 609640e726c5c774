"""The agents whose release is older than the server's."""

from typing import TypedDict

from common.process.release import release_numbers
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
    server_versions = [version for version in store.running_versions() if release_numbers(version)]
    if not server_versions:
        return []
    server_version = min(server_versions, key=release_numbers)
    machines = store.ownerships()
    names = [name for name in store.agents() if machines[name].is_seen_by(projects)]
    older: list[OlderAgent] = []
    for name, lease in store.leases(names).items():
        version = lease.get("version", "")
        if release_numbers(version) and release_numbers(version) < release_numbers(server_version):
            older.append({"agent": name, "version": version, "serverVersion": server_version})
    return older
