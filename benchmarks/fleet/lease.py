"""The lease of a simulated agent, with the times of GatewayLeases and LeaseKeeper."""

import asyncio
import random
import secrets
import time
from collections.abc import Callable
from itertools import count
from typing import Any

from benchmarks.fleet.client import Client
from benchmarks.fleet.ledger import Ledger
from common.domain.errors import Unavailable
from stage1_mvp.agent.safety.lease import LeaseTiming
from stage5_ops.agents.joined.client import FIRST_PAUSE
from stage5_ops.agents.joined.lease import NEXT_SERVER_AFTER, SLOW_ANSWER, USUAL_LEASE
from stage5_ops.base.agent_api.errors import Refused


class Lease:
    def __init__(self, client: Client, ledger: Ledger, *, unpaced: bool) -> None:
        self._unpaced = unpaced
        self._client = client
        self._ledger = ledger
        self._renewed_at = 0.0
        self.boot = ""
        self.terms: dict[str, Any] = {"seconds": USUAL_LEASE}
        """The server's last answer."""

    async def take(self, info: dict[str, Any]) -> None:
        """Begin a new boot, and wait until it has the lease."""
        ended = [{"boot": self.boot}] if self.boot else []
        self.boot = secrets.token_hex(13)
        request = {"boot": self.boot, "info": info, "ended": ended, "lapsed": bool(ended)}
        while True:
            self._renewed_at = time.monotonic()
            try:
                self.terms = await self._client.call("lease", request, max(SLOW_ANSWER, self.terms["seconds"] / 5))
            except Unavailable:
                await asyncio.sleep(max(0.2, self._client.backoff.left))
            else:
                return

    async def keep(self, heartbeat: Callable[[int], dict[str, Any]]) -> None:
        """Renew it, and return when a real agent would end its tasks."""
        # Real agents don't start at the same moment.
        await asyncio.sleep(random.uniform(0, self.terms["renewEvery"]))
        numbers = count(1)
        while self._left() > 0:
            sent = time.monotonic()
            request = {"boot": self.boot, "unready": "", "heartbeat": heartbeat(next(numbers)), "failing": []}
            try:
                self.terms = await self._client.call("renew", request, self._time_limit())
            except Refused as error:
                if error.code not in ("LEASE_LOST", "BOOT_ENDED"):
                    raise
                break
            except Unavailable:
                await asyncio.sleep(min(self._pause(), self._left()))
            else:
                self._note_gap()
                self._renewed_at = sent
                await asyncio.sleep(self.terms["renewEvery"])
        self._note_gap()
        self._ledger.lost_leases += 1

    def _timing(self) -> LeaseTiming:
        return LeaseTiming(self.terms["seconds"], self.terms["seconds"] / 10, self.terms["renewEvery"])

    def _several_servers(self) -> bool:
        return len(self.terms.get("servers") or ()) > 1

    def _left(self) -> float:
        """Return for how many more seconds a renewal may be sent."""
        timing = self._timing()
        return self._renewed_at + timing.duration - timing.safety_margin - timing.request_timeout - time.monotonic()

    def _time_limit(self) -> float:
        timing = self._timing()
        usual = timing.duration / (10 if self._several_servers() else 5)
        return max(timing.request_timeout, min(self._left(), max(SLOW_ANSWER, usual)))

    def _pause(self) -> float:
        longest = NEXT_SERVER_AFTER if self._several_servers() else self.terms["renewEvery"] / 2
        if not self._unpaced:
            longest = min(longest, max(FIRST_PAUSE, self._left() / 3))
        return min(self._client.backoff.left, longest)

    def _note_gap(self) -> None:
        traffic = self._ledger.traffic
        traffic.longest_gap = max(traffic.longest_gap, time.monotonic() - self._renewed_at)
