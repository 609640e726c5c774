"""StoredLease: the fields of an agent's lease."""

import json
from collections.abc import Mapping
from dataclasses import dataclass

from common.redis_client.connect import redis_errors
from common.redis_client.fields import Field, mark_field, number_field, text_field
from common.store.tasks import TaskStore
from stage5_ops.base.store.field_reads import read_row


@dataclass(frozen=True, slots=True)
class StoredLease:
    """A lease as stored in its hash, whole or in part. It has no fields if it has expired."""

    fields: Mapping[str, str]

    boot = text_field("boot")
    host = text_field("host")
    pid = text_field("pid")
    types = Field("types", lambda types: frozenset(filter(None, (types or "").split(","))))
    users = text_field("users")
    """The users as which it can run tasks, separated by commas."""
    labels_json = text_field("labels")
    unready = text_field("unready")
    """Why the agent can't start tasks; '' if it can."""
    unready_id = text_field("unreadyId")

    # Only in the leases of joined agents.
    joined = mark_field("joined")
    length_ms = number_field("leaseMs")
    silent = mark_field("silent")
    """Whether a scheduler has noticed that its renewal is overdue."""
    stalls = number_field("stalls")
    """How often in a row it was made unready, because it did not start its tasks."""
    stalled_until_ms = number_field("stalledUntil")
    """Renewals before this time leave it unready."""
    lapsed_at_ms = number_field("lapsedAt")
    """When this lease was acquired, if the one before had ended for lack of renewals; otherwise 0."""
    revoked = mark_field("revoked")
    failing = text_field("failing")
    """A JSON object with the `services` that keep failing (stage5_ops.base.failing_services), or ''."""
    strays = Field("strays", lambda strays: [(task_id, attempt) for task_id, attempt in json.loads(strays or "[]")])
    """The attempts that its boot must stop, because they are not its own any more."""


ABILITIES = ("labels", "types", "users", "fields", "version", "untrusted")
"""The fields that say which tasks an agent can run. common.features.upgrades.versions interprets some of them."""


def read_lease(store: TaskStore, agent: str, *fields: Field[object]) -> StoredLease:
    """Return these fields of an agent's lease. Raises Unavailable."""
    return StoredLease(read_row(store.redis, store.keys.agent(agent), fields))


def has_joined(store: TaskStore, agent: str) -> bool:
    """Return whether an agent has joined with this name, even if it never took a lease. Raises Unavailable."""
    with redis_errors():
        return bool(store.redis.hexists(store.keys.joined_agents, agent))
