"""Aliases for members that depend on the running system: the leader, a dead member, a frozen one."""

from collections.abc import Iterable
from typing import TYPE_CHECKING

from common.domain.errors import Unavailable
from dts_tools.lab.errors import NoSuchMember

if TYPE_CHECKING:
    from common.contracts import Registry

LEADER, DEAD, FROZEN = "leader", "dead", "frozen"
ALIASES = (LEADER, DEAD, FROZEN)


def resolve_alias(name: str, states: Iterable[tuple[str, str]], registry: Registry | None) -> str:
    """Return the name of the member that an alias stands for. Other names are returned unchanged.

    `states` has (name, state) of all members. Raises NoSuchMember if the alias fits no member now.
    """
    if name not in ALIASES:
        return name
    if name == LEADER:
        found = _leader(registry)
    else:
        found = next((member for member, state in states if state == name), "")
    if not found:
        raise NoSuchMember(f"no member is {'the leader' if name == LEADER else name} now; `dts ps` lists them")
    return found


def _leader(registry: Registry | None) -> str:
    try:
        leader = registry.leader("scheduler") if registry else None
    except Unavailable as error:
        raise NoSuchMember(f"can't find out which scheduler leads: {error}") from error
    return leader[0] if leader else ""
