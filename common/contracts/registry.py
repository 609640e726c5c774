"""Registry: stores which processes are live, and which one leads.

Its implementations are in common/registries/: zookeeper/registry.py, redis_lease.py and memory.py.
A boot is one run of a process, with an id that no other run has.
"""

from collections.abc import Callable, Mapping
from typing import Any, Protocol

from common.domain.term import Term

MemberInfo = Mapping[str, Any]
"""The data that a member registers about itself: a JSON object that includes its `boot`."""


class Registration(Protocol):
    """The registration of one boot in a group. It is renewed, and restored after an outage, until it is closed."""

    @property
    def proved_until(self) -> float:
        """The monotonic time until which others certainly see this boot as present; 0.0 if unknown."""
        ...

    def close(self) -> None:
        """Leave the group at once or, if the registry is unavailable, when it is back. Blocks for up to two seconds."""
        ...


class Closeable(Protocol):
    """A background activity that runs until it is closed."""

    def close(self) -> None: ...


class Registry(Protocol):
    """Stores which members are live and who leads. Thread-safe; callbacks run in the registry's own threads.

    `register`, `watch` and `campaign` return soon even if the registry is unavailable, and take effect when it is back.
    Only `members` and `leader` need a reply at once, and raise Unavailable without one.
    """

    def register(self, group: str, member: str, info: MemberInfo) -> Registration:
        """Register in `group` for as long as this process lives. A member's new boot replaces its old one at once."""
        ...

    def members(self, group: str) -> Mapping[str, MemberInfo]:
        """Read the current members, without a cache. The info of a member is empty if it can't be read."""
        ...

    def watch(self, group: str, changed: Callable[[Mapping[str, MemberInfo]], None]) -> Closeable:
        """Call `changed` with all members: first with the current ones, then after each change.

        It continues after outages, and after the group was deleted by hand. `changed` must return soon, and is called
        by one thread at a time.
        """
        ...

    def campaign(self, office: str, candidate: str, lead: Callable[[Term], None]) -> Closeable:
        """Run in the leader election named `office`. Each time it is won, call `lead` with the term, in a new thread.

        `lead` must return soon after `term.lost` is set. If it returns earlier, leadership is released. Either way the
        candidate runs again, until the campaign is closed: this sets `lost`, waits for `lead`, and releases leadership.
        """
        ...

    def leader(self, office: str) -> tuple[str, int] | None:
        """Read the current leader of the election named `office`, and its epoch, without a cache."""
        ...

    def close(self) -> None:
        """Close all registrations, watches and campaigns of this registry, and its connections."""
        ...
