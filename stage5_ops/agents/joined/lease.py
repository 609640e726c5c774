"""GatewayLeases: keeps the lease of a joined agent at its server, which decides how long it lasts."""

import contextlib
import json
import logging
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

from common.clock import Clock
from common.domain.errors import Unavailable
from common.domain.messages import Heartbeat
from stage1_mvp.agent.safety.lease import LeaseTiming
from stage5_ops.agents.joined.client import FIRST_PAUSE, LONGEST_PAUSE, GatewayClient, Revoked
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import beat_to_wire
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.agent_api.protocol import AgentInfo, EndedBoot, LeaseAnswer, Proof, RenewAnswer
from stage5_ops.base.failing_services import FailingService

log = logging.getLogger("dts.lease")

USUAL_LEASE = 30.0
"""The duration until the server has named one, in seconds."""
SLOW_ANSWER = 2.0
"""A renewal may take at least so many seconds, if the lease lasts that long."""
NEXT_SERVER_AFTER = 0.5
"""The longest pause after a failed renewal if there are several servers, in seconds."""


class GatewayLeases:
    """A LeaseStore for one boot. Its client must serve nothing else, so that renewals never queue behind output.

    `heartbeat` returns the heartbeat with a number, for each renewal. `before_take` may raise Unavailable.
    `lapsed` is whether the boot before has lost its lease.
    """

    def __init__(self, client: GatewayClient, clock: Clock, weight: float = 1.0, *, lapsed: bool = False) -> None:
        self._client, self._clock, self._weight, self._lapsed = client, clock, weight, lapsed
        self.heartbeat: Callable[[int], Heartbeat] | None = None
        self.failing: Callable[[], list[FailingService]] = list
        self.before_take: Callable[[], None] = lambda: None
        self.on_servers: Callable[[list[str]], None] = lambda _: None
        self._several_servers = False
        self._seconds, self._renew_every = USUAL_LEASE, USUAL_LEASE / 3
        self._renewed_at: float | None = None
        self.output_every = 0.0
        """As in the server's last answer."""
        self._beats = 0
        self._unready = self._unready_sent = ""

    def timing(self) -> LeaseTiming:
        """Return the times that the server has named. After a failure, the pauses are those of the back-off."""
        pause = min(self._client.pause, LONGEST_PAUSE)
        timing = LeaseTiming(
            self._seconds, max(0.2, self._seconds / 10), self._renew_every, acquire_retry_interval=max(0.2, pause)
        )
        if not pause:
            return timing
        if self._several_servers:
            pause = min(pause, NEXT_SERVER_AFTER)
        if (left := self._until_last_try(timing)) > 0:
            # Whatever the server asks for, several tries must fit into the rest of the lease.
            pause = min(pause, max(FIRST_PAUSE, left / 3))
        return replace(timing, renew_interval=min(pause, self._renew_every / 2))

    def take(self, agent: str, boot: str, seconds: float, info: Mapping[str, str | int]) -> bool:
        """Raises Revoked. A new boot waits for the lease of another boot; one that has had the lease gives up."""
        began = self._clock.monotonic()
        self.before_take()
        if self._clock.monotonic() > began + self._seconds / 3:
            # The caller counts the lease from before this call.
            raise Unavailable("the results of an earlier boot were reported first")
        request = lease_request(boot, info, self._weight, self._unready, lapsed=self._lapsed)
        try:
            answer = self._client.call(protocol.LEASE, request, max(SLOW_ANSWER, self._seconds / 5), urgent=True)
        except Revoked:
            self._confirm_end(boot, request.ended)
            raise
        except Refused as error:
            if error.code not in ("LEASE_HELD", "BOOT_ENDED"):
                raise
            if self._renewed_at is not None:
                return False
            held = f"an earlier boot still has the lease of {agent}. If this lasts, a copy of this agent runs elsewhere"
            self._client.back_off(held)
            raise Unavailable(held) from error
        self._note(answer, began, request.unready)
        return True

    def renew(self, agent: str, boot: str, seconds: float) -> bool:
        sent = self._clock.monotonic()
        self._beats += 1
        beat = beat_to_wire(self.heartbeat(self._beats)) if self.heartbeat else None
        request = protocol.RenewRequest(boot=boot, unready=self._unready, heartbeat=beat, failing=self.failing())
        try:
            answer = self._client.call(protocol.RENEW, request, self._time_left(), urgent=True)
        except Revoked:
            return False
        except Refused as error:
            if error.code in ("LEASE_LOST", "BOOT_ENDED"):
                return False
            raise Unavailable(f"the server refused a renewal: {error}") from error
        self._note(answer, sent, request.unready)
        return True

    def release(self, agent: str, boot: str) -> None:
        with contextlib.suppress(Revoked):
            self._client.call(protocol.RELEASE, protocol.ReleaseRequest(boot=boot), SLOW_ANSWER, urgent=True)

    def confirm_own_end(self, boot: str) -> None:
        """Report that no process of this revoked boot is left, so that its tasks need not wait for their limits."""
        self._confirm_end(boot, [EndedBoot(boot=boot, how="agent")])

    def _confirm_end(self, boot: str, ended: list[EndedBoot]) -> None:
        if not ended:
            return
        request = protocol.ReleaseRequest(boot=boot, ended=ended)
        try:
            self._client.call(protocol.RELEASE, request, urgent=True)
        except (Unavailable, Refused, Revoked) as error:
            log.warning("could not confirm that the tasks have ended: %s", error)

    def set_unready(self, agent: str, boot: str, reason: str) -> None:
        """Every renewal carries the reason. A new one is sent at once, because renewals are seconds apart."""
        self._unready = reason = reason[:1000]
        if reason != self._unready_sent:
            with contextlib.suppress(Unavailable, Refused, Revoked):
                request = protocol.RenewRequest(boot=boot, unready=reason, failing=self.failing())
                self._client.call(protocol.RENEW, request, SLOW_ANSWER)
                self._unready_sent = reason

    def server(self) -> str:
        return ""

    def _note(self, answer: LeaseAnswer | RenewAnswer, sent: float, unready: str) -> None:
        self._seconds, self._renew_every = answer.seconds, min(answer.renew_every, answer.seconds / 2)
        self._renewed_at, self._unready_sent = sent, unready
        self.output_every = answer.output_every
        self._several_servers = len(answer.servers) > 1
        self.on_servers(answer.servers)

    def _time_left(self) -> float:
        """Return the time limit of a renewal: generous, but over before the fence's deadline."""
        timing = self.timing()
        usual = timing.duration / (10 if self._several_servers else 5)
        return max(timing.request_timeout, min(self._until_last_try(timing), max(SLOW_ANSWER, usual)))

    def _until_last_try(self, timing: LeaseTiming) -> float:
        """Return for how many more seconds a renewal can begin, and be answered before the fence's deadline."""
        deadline = (self._renewed_at or 0.0) + timing.duration - timing.safety_margin
        return deadline - timing.request_timeout - self._clock.monotonic()


def lease_request(
    boot: str, info: Mapping[str, Any], weight: float, unready: str, *, lapsed: bool = False
) -> protocol.LeaseRequest:
    """Convert the fields that a direct agent writes into its lease.

    Left out are its labels, which the server sets, and `spooled`, because those results are reported before.
    """
    lists = {name: info[name].split(",") for name in ("types", "fields", "users") if info.get(name)}
    plain = {name: info[name] for name in ("slots", "host", "pid", "version", "untrusted") if name in info}
    grace = float(info["grace"]) if "grace" in info else None
    ended = {boot_id: EndedBoot(boot=boot_id, how=how) for boot_id, how in json.loads(info.get("ended", "{}")).items()}
    if before := info.get("before"):
        proof = Proof.model_validate_json(info["proof"])
        if proof.certain or before not in ended:
            ended[before] = EndedBoot(boot=before, how="fence", proof=proof)
    return protocol.LeaseRequest(
        boot=boot,
        info=AgentInfo(**plain, **lists, grace=grace, weight=max(0.001, weight)),
        ended=list(ended.values()),
        lapsed=lapsed,
        unready=unready,
    )
