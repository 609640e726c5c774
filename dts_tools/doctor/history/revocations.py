"""Checks that a joined agent starts and reports nothing after it was revoked: I21."""

import json
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress

from redis import Redis

from common.domain.status import Verb
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.timestamps import to_seconds
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.doctor.history.invariants import I21, Violation
from dts_tools.doctor.history.records import TaskRecords

Revocations = Mapping[str, Sequence[tuple[float, float]]]
"""Agent -> when it was revoked, and when a machine joined with its name again; in seconds since 1970."""
IN_FLIGHT = 2.0
"""Seconds for a request whose credential was checked just before the agent was revoked."""


def read_revocations(redis: Redis, keys: Keys) -> Revocations:
    """Read them from the identities of stage5_ops.agents.enrollment. Raises Unavailable."""
    with redis_errors():
        records = redis.hvals(f"{keys.namespace}agents:credentials")
    identities: dict[str, list[tuple[float, float]]] = defaultdict(list)
    for record in records:
        # A damaged identity gives no access, and has no time of revoking.
        with suppress(ValueError, KeyError, TypeError):
            one = json.loads(record)
            times = to_seconds(one["joinedAt"]), to_seconds(one["revokedAt"]) if "revokedAt" in one else math.inf
            identities[one["agent"]].append(times)
    return {
        agent: [
            (revoked, min((other for other, _ in times if other > joined), default=math.inf))
            for joined, revoked in times
            if revoked < math.inf
        ]
        for agent, times in identities.items()
    }


def check_revocations(life: TaskRecords, revocations: Revocations, quiet: FaultPeriods) -> Iterator[Violation]:
    """Yield each start and report by a revoked agent."""
    for entry in life.entries if revocations else ():
        assigned = life.granted(entry.attempt, Verb.ASSIGN) if entry.verb in (Verb.START, Verb.REPORT) else None
        agent = assigned.boot[0] if assigned else ""
        for revoked, rejoined in revocations.get(agent, ()):
            if quiet.later(revoked, IN_FLIGHT) < entry.at < rejoined:
                seen = f"a {entry.verb} by {agent} was accepted {entry.at - revoked:.1f} s after it was revoked"
                yield Violation(I21, life.task_id, seen, (entry.raw,))
