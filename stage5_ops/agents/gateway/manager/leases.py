"""JoinedLeases: `lease`, `renew`, `release` and `poll`."""

import json
import logging
from collections.abc import Sequence
from contextlib import suppress
from hashlib import blake2b

from common.domain.errors import Rejected, Unavailable
from common.domain.status import Answer
from common.features.stage5.output_pace import output_every
from common.features.stage5.trust import REFUSE, RUN, SANDBOX
from common.features.upgrades.versions import JOINED_AGENTS
from common.process.release import release_numbers
from common.store.leases import Leases
from common.store.pipelining import Pipelined
from common.store.tasks import TaskStore
from stage5_ops.agents.enrollment.identity_store import Identity
from stage5_ops.agents.gateway.manager.store import GatewayStore
from stage5_ops.agents.presence.store import Presence, renew_every
from stage5_ops.base.agent_api import protocol
from stage5_ops.base.agent_api.conversion import attempt_ids, beat_from_wire, proof_from_wire
from stage5_ops.base.agent_api.errors import Refused
from stage5_ops.base.store.leases import StoredLease, read_lease

log = logging.getLogger("dts.gateway")

LAPSES_AFTER = 0.6
"""After this part of a lease without a renewal, an agent may give the lease up. After a crash it is back sooner."""


class JoinedLeases:
    """Thread-safe; raises Refused and Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._gateway = store, GatewayStore(store)
        self._leases, self._presence = Leases(store.redis, store.keys), Presence(store.redis, store.keys)

    def take(self, who: Identity, request: protocol.LeaseRequest, seconds: float) -> Pipelined[protocol.LeaseAnswer]:
        """Take the lease for `seconds`. A boot that has it already keeps its length and its fields."""
        agent, boot = who.agent, request.boot
        # Endpoints turns this refusal into a 503, so the agent tries again until the upgrade is done.
        self._store.require([JOINED_AGENTS], Rejected)
        ended = json.dumps(certain_ends(request.ended))
        fields = _lease_fields(who, request)
        if request.lapsed:
            # Its renewals may all have arrived. Only the agent knows that their answers came too late.
            fields += [StoredLease.lapsed_at_ms.name, round(1000 * self._store.now())]
        elif lapsed_at := self._gateway.lapsed_at(agent, LAPSES_AFTER * seconds):
            fields += [StoredLease.lapsed_at_ms.name, lapsed_at]
        answer, length = yield from self._gateway.take_lease(agent, boot, seconds, ended, fields)
        if answer == Answer.STALE_STATE:
            raise Unavailable("the agent's labels changed while it acquired its lease")
        if answer == Answer.TERMINAL:
            raise Refused("BOOT_ENDED", "end all tasks of this boot, then acquire the lease with a new random boot id")
        if answer == Answer.FENCED:
            raise Refused(
                "LEASE_HELD",
                f"another boot of agent {agent!r} holds the lease; if it has stopped, it expires within {seconds:g} s",
            )
        renewal = yield from self._presence.renewal(agent, boot, length, request.unready)
        if renewal is None:
            raise Unavailable("the lease expired while it was being acquired")
        if answer == Answer.OK:
            log.info("a joined agent acquired its lease", extra={"agent": agent, "boot": boot})
        return protocol.LeaseAnswer(
            agent=agent,
            labels=dict(who.labels),
            seconds=renewal.seconds,
            renew_every=renew_every(renewal.usual_seconds, len(renewal.servers)),
            output_every=output_every(renewal.agents),
            servers=renewal.servers,
        )

    def renew(self, who: Identity, request: protocol.RenewRequest) -> Pipelined[protocol.RenewAnswer]:
        """Extend the lease by the length with which it was acquired, or by more around a restart or an overload.

        With another server's setting, a renewal whose answer is lost could end the lease before the agent's deadline.
        """
        agent, boot = who.agent, request.boot
        heartbeat = beat_from_wire(request.heartbeat, agent, boot) if request.heartbeat else None
        renewal = yield from self._presence.renewal(agent, boot, None, request.unready, heartbeat)
        if renewal is None:
            raise _lost()
        services = [service.model_dump() for service in request.failing]
        if (failing := json.dumps({"services": services}) if services else "") != renewal.failing:
            # A full store must not cost the agent its lease.
            with suppress(Unavailable):
                self._presence.failing(agent, boot, failing)
        return protocol.RenewAnswer(
            seconds=renewal.seconds,
            renew_every=renew_every(renewal.usual_seconds, len(renewal.servers)),
            output_every=output_every(renewal.agents),
            servers=renewal.servers,
        )

    def release(self, who: Identity, request: protocol.ReleaseRequest) -> protocol.ReleaseAnswer:
        """End the lease, if this boot has it."""
        # A direct agent can hold the lease for a while after its name was given to a joined one.
        if read_lease(self._store, who.agent, StoredLease.joined).joined:
            self._leases.release(who.agent, request.boot)
        self._presence.left(who.agent, request.boot)
        return protocol.ReleaseAnswer()

    def desired_state(self, who: Identity, request: protocol.PollRequest) -> Pipelined[protocol.PollAnswer]:
        """Return it at once; task-apis do the waiting."""
        state = yield from self._gateway.desired_state(who.agent, request.boot)
        if state is None:
            raise _lost()
        assigned, cancel, drained, watched = state
        version = blake2b(repr((assigned, cancel)).encode(), digest_size=8).hexdigest()
        if drained:
            version = protocol.DRAINED + version
        if watched:
            version += protocol.WATCHED
        return protocol.PollAnswer(
            version=version,
            assigned=attempt_ids(assigned),
            cancel=attempt_ids(cancel),
            drain=drained,
            watched=watched,
        )


def certain_ends(boots: Sequence[protocol.EndedBoot]) -> dict[str, str]:
    """Return how each of these boots has ended, if it is certain that none of its processes is left."""
    return {ended.boot: ended.how for ended in boots if not ended.proof or ended.proof.certain}


def _lost() -> Refused:
    return Refused("LEASE_LOST", "the lease has expired, or another boot has it; acquire it again with `lease`")


def _untrusted_policy(info: protocol.AgentInfo) -> str:
    """Return what the agent does with untrusted tasks. It gets them without a sandbox only if its owner chose that."""
    # Agents of 0.25.0 also report `run` if nobody has set DTS_UNTRUSTED.
    is_old_default = info.untrusted == RUN and () < release_numbers(info.version) < (0, 26)
    return info.untrusted if info.untrusted in (RUN, SANDBOX) and not is_old_default else REFUSE


def _lease_fields(who: Identity, request: protocol.LeaseRequest) -> list[str | int | float]:
    """Return the fields that direct agents write, and as `info` what they register."""
    info, labels = request.info, dict(who.labels)
    process: dict[str, str | int] = {"host": info.host, "pid": info.pid, "slots": info.slots}
    registered = {"boot": request.boot, **process, "types": info.types, "labels": labels, "weight": info.weight}
    fields: dict[str, str | int | float] = {
        **process,
        "version": info.version,
        "types": ",".join(info.types),
        "fields": ",".join(info.fields),
        "untrusted": _untrusted_policy(info),
        "labels": json.dumps(labels),
        "info": json.dumps(registered | ({"users": info.users} if info.users else {})),
    }
    if info.users:
        fields["users"] = ",".join(info.users)
    if info.grace is not None:
        fields["grace"] = info.grace
    if request.spooled:
        fields["spooled"] = json.dumps(request.spooled)
    for ended_boot in request.ended:
        if ended_boot.proof:
            fields |= {"before": ended_boot.boot, "proof": json.dumps(proof_from_wire(ended_boot.proof).record())}
    return [part for pair in fields.items() for part in pair]
