"""Asks the Sentinels which of them, and which Redis servers, are away."""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any, NamedTuple

from redis import exceptions

from common.redis_client.sentinel import SentinelUrl, sentinel_client


class RedisLosses(NamedTuple):
    """The addresses of the replicas and Sentinels that are away, and whether the others can replace the master."""

    service: str
    replicas: Sequence[str]
    sentinels: Sequence[str]
    can_fail_over: bool
    blind: Sequence[str] = ()
    """The Sentinels whose clock has stepped back."""


class _View(NamedTuple):
    """The answers of one Sentinel. `replicas` and `peers` have, for each address, whether that process works."""

    epoch: int
    quorum: int
    replicas: Mapping[str, bool]
    peers: Mapping[str, bool]
    blind: bool

    def rank(self) -> tuple[bool, int, int, int]:
        """A Sentinel that is cut off reaches few of the others, and a new one doesn't know those that are away."""
        working = [*self.replicas.values(), *self.peers.values()]
        return not self.blind, self.epoch, sum(working), len(working)


def is_blind(master: Mapping[str, Any]) -> bool:
    """Return whether this answer to SENTINEL MASTER has times in the future.

    The Sentinel's clock has then stepped back. It notices no failure until the clock has caught up, or it restarts.
    """
    return any(int(master.get(age, 0)) < 0 for age in ("last-ok-ping-reply", "info-refresh"))


def read_losses(url: SentinelUrl) -> RedisLosses:
    """Connects only to the Sentinels in the URL. Each dead one blocks it for half a second, or as long as DNS takes."""
    views = {f"{host}:{port}": _ask(url, host, port) for host, port in url.sentinels}
    silent = [address for address, view in views.items() if not view]
    best = max(filter(None, views.values()), key=_View.rank, default=None)
    if not best:
        return RedisLosses(url.service, [], silent, can_fail_over=False)
    # The URL and the Sentinels may have different names for one process, so the lists can't be merged.
    sentinels, replicas = max(silent, _away(best.peers), key=len), _away(best.replicas)
    total = max(len(views), len(best.peers) + 1)
    blind = tuple(address for address, view in views.items() if view and view.blind)
    can_elect = total - len({*sentinels, *blind}) >= max(best.quorum, total // 2 + 1)
    has_replica = not replicas or any(best.replicas.values())
    return RedisLosses(url.service, replicas, sentinels, can_elect and has_replica, blind)


def _ask(url: SentinelUrl, host: str, port: int) -> _View | None:
    client: Any = sentinel_client(host, port, url.asking)
    with suppress(exceptions.RedisError), client:
        master = client.execute_command("SENTINEL MASTER", url.service)
        replicas, peers = (_members(client, kind, url.service) for kind in ("SLAVES", "SENTINELS"))
        return _View(int(master["config-epoch"]), int(master["quorum"]), replicas, peers, is_blind(master))
    return None


def _members(client: Any, kind: str, service: str) -> dict[str, bool]:
    try:
        members = client.execute_command(f"SENTINEL {kind}", service)
    except exceptions.ResponseError:
        # A hosted service may allow only the question for the master.
        return {}
    # A Sentinel that has seen the connection of a backup remembers it as a replica with the port 0.
    return {f"{member['ip']}:{member['port']}": _works(member) for member in members if int(member["port"])}


def _works(member: Mapping[str, Any]) -> bool:
    is_down = "s_down" in member["flags"] or _is_silent(member)
    return not is_down and member.get("master-link-status", "ok") == "ok"


def _is_silent(member: Mapping[str, Any]) -> bool:
    """Apply a Sentinel's own rule for `s_down`. It does not do so itself for 30 seconds after each stall (TILT)."""
    silent_ms = int(member["last-ping-sent"])
    if not silent_ms and "disconnected" in member["flags"]:
        silent_ms = int(member["last-ok-ping-reply"])
    return silent_ms > int(member["down-after-milliseconds"])


def _away(members: Mapping[str, bool]) -> list[str]:
    return sorted(address for address, works in members.items() if not works)
