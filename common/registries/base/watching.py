"""A watch that continues after outages. It polls, and notifications only make it poll sooner."""

from collections.abc import Callable, Mapping
from typing import Protocol

from common.clock import Clock
from common.contracts import MemberInfo
from common.registries.base.periodic import PeriodicThread

POLL_INTERVAL = 1.0
"""Seconds between two polls without a notification."""


class GroupView(Protocol):
    """The members of a group on a server. Called by one thread."""

    def read_members(self) -> Mapping[str, MemberInfo]:
        """Return the current members. Raises Unavailable."""
        ...

    def close(self) -> None: ...


class PollingWatch:
    """Polls a view, and calls `changed` after each change."""

    def __init__(
        self,
        group: str,
        changed: Callable[[Mapping[str, MemberInfo]], None],
        clock: Clock,
        poll_interval: float = POLL_INTERVAL,
    ) -> None:
        self._on_change = changed
        self._poll_interval = poll_interval
        self._last_members: Mapping[str, MemberInfo] | None = None
        self.loop = PeriodicThread(f"watch of {group}", self._step, self._close_view, clock)

    def start(self, view: GroupView) -> None:
        """Start the thread that polls `view` for the members of the group."""
        self._view: GroupView = view
        self.loop.start()

    def close(self) -> None:
        self.loop.request_stop()
        self.loop.join()

    def _step(self) -> float:
        """Read the members, and call the callback if they have changed. Returns the seconds until the next poll."""
        members = self._view.read_members()
        if members != self._last_members and not self.loop.is_stopping:
            self._last_members = members
            self._on_change(members)
        return self._poll_interval

    def _close_view(self) -> None:
        self._view.close()
