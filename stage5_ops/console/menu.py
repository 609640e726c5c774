"""The main menu: pages for daily work are in front, the others in groups under "More". Internal."""

from collections.abc import Callable, Iterable
from dataclasses import dataclass
from typing import get_args

from common.process.tokens import Role
from stage5_ops.console.page_request import MenuGroup, PageRoute


@dataclass(frozen=True, slots=True)
class MenuEntry:
    """A link with the text `nav.<name>`, for users who have at least `role`."""

    path: str
    name: str
    group: MenuGroup
    role: Role = Role.VIEWER
    server: bool = False


_FIRST = (
    MenuEntry("/jobs", "jobs", "daily", Role.RUNNER),
    MenuEntry("/runs", "runs", "daily", Role.RUNNER),
    MenuEntry("/system", "system", "cluster", server=True),
    MenuEntry("/dead-letters", "letters", "cluster", server=True),
)
_LAST = (
    MenuEntry("/agents", "agents", "daily"),
    MenuEntry("/docs", "docs", "cluster"),
    MenuEntry("/audit", "audit", "access", Role.ADMIN),
)


class Menu:
    """The console's own entries, with those of the plug-ins' pages between them."""

    def __init__(self, pages: Iterable[PageRoute]) -> None:
        added = [
            MenuEntry(page.path, page.menu, page.menu_group, page.role or Role.VIEWER, page.server)
            for page in pages
            if page.menu
        ]
        self._entries = [*_FIRST, *added, *_LAST]

    def groups(self, may: Callable[..., bool], *, projects: bool = False) -> dict[MenuGroup, list[MenuEntry]]:
        """Return the entries that a user may open, by group. Empty groups are left out.

        `may` is PageRequest.may_open. `projects` says whether the user knows of projects.
        """
        allowed = [entry for entry in self._entries if may(entry.role, server=entry.server)]
        if not projects:
            allowed = [entry for entry in allowed if entry.name != "projects"]
        groups = {group: [entry for entry in allowed if entry.group == group] for group in get_args(MenuGroup)}
        return {group: entries for group, entries in groups.items() if entries}
