"""Checks that no task ran on a machine that its project may not use: I42."""

import json
import math
from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from redis import Redis

from common.domain.status import Verb
from common.features.stage5.teams.projects import DEFAULT_PROJECT, Ownership
from common.features.stage5.teams.store import read_ownerships
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.timestamps import to_seconds
from dts_tools.doctor.history.holds import HoldPeriod
from dts_tools.doctor.history.invariants import I42, Violation
from dts_tools.doctor.history.records import TaskRecords

KEPT = 10_000
"""How many changes `set_ownership` in stage5_ops/agents/ownership/scripts/machines.lua keeps."""


@dataclass(frozen=True, slots=True)
class OwnerLog:
    """Who could use each machine at each time. Times are seconds since 1970."""

    changes: Mapping[str, Sequence[tuple[float, Ownership]]] = field(default_factory=dict)
    """For each machine, the time and the result of each change, oldest first."""
    whole: bool = True
    """Whether no change is missing, so that each machine belonged to `default` before its first one."""

    def allows(self, agent: str, project: str, at: float) -> bool:
        """Return whether the project could use the machine at this time. If that is unknown, it returns True."""
        allowed = project == DEFAULT_PROJECT or not self.whole
        for changed, ownership in self.changes.get(agent, ()):
            if changed <= at:
                # Within one millisecond, the order is unknown.
                allowed = ownership.serves(project) or (allowed and changed == at)
        return allowed


def read_owner_log(redis: Redis, keys: Keys) -> OwnerLog:
    """Read the changes of owners and loans. Raises Unavailable."""
    # A machine without a change in the log has had its present owner for as long as the log goes back.
    present = read_ownerships(redis, keys)
    with redis_errors():
        records = redis.lrange(keys.owner_log, 0, -1)
    changes = defaultdict(list)
    for record in records:
        with suppress(ValueError, KeyError, TypeError):
            change = json.loads(record)
            ownership = Ownership(change["owner"], tuple(change.get("guests", ())))
            at = to_seconds(change["at"])
            changes[change["agent"]].append((at, ownership))
    whole = sum(map(len, changes.values())) == len(records) < KEPT
    since = 0.0 if whole else min((found[0][0] for found in changes.values()), default=math.inf)
    return OwnerLog({agent: [(since, ownership)] for agent, ownership in present.items()} | changes, whole)


def check_machine_owners(
    life: TaskRecords, owners: OwnerLog, holds: Sequence[HoldPeriod], now: float
) -> Iterator[Violation]:
    """Yield each assignment to a foreign machine, and each start there. An attempt may outlast its loan."""
    if life.stored is None:
        return
    project = life.stored.project or DEFAULT_PROJECT
    for entry in life.entries:
        if entry.verb not in (Verb.ASSIGN, Verb.START) or owners.allows(entry.boot[0], project, entry.at):
            continue
        # The log was read at `now`. After a restore it lacks the time since the backup, which the archive can have.
        if entry.at < now and not any(hold.backup_at <= entry.at <= hold.since for hold in holds):
            seen = f"{entry.verb} on {entry.boot[0]}, which the project {project} could not use"
            yield Violation(I42, life.task_id, seen, (entry.raw,))
