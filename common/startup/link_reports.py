"""What the schedulers and task-managers of stage 5 report in the registry about their links to servers."""

from collections.abc import Mapping

from common.contracts import MemberInfo, Registry

GROUP = "links"
"""Its members are named like "scheduler:scheduler-1"."""


class LinkReports:
    """The reports of the processes of one role, as they are now. Raises Unavailable."""

    def __init__(self, registry: Registry, role: str) -> None:
        self._by_name: dict[str, MemberInfo] = {}
        for member, report in sorted(registry.members(GROUP).items()):
            member_role, _, name = member.partition(":")
            if member_role == role:
                self._by_name[name] = report

    def lost_servers(self) -> dict[str, Mapping[str, str]]:
        """Return the processes that have lost a server, each with the error by server."""
        return {name: report["lost"] for name, report in self._by_name.items() if report.get("lost")}

    def has_healthy_peer(self, name: str) -> bool:
        """Return whether another process than this one reaches all its servers."""
        return any(report.get("healthy") for peer, report in self._by_name.items() if peer != name)
