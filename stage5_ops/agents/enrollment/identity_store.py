"""Identities: which credential belongs to which joined agent. The store has only hashes of credentials."""

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from redis import Redis

from common.domain.errors import Rejected
from common.domain.status import Answer, Status
from common.redis_client.connect import redis_errors
from common.store.base import Limits, milliseconds
from common.store.keys import Keys
from common.store.scripts import Scripts
from stage5_ops.access.secrets.keys import SecretKeys
from stage5_ops.agents.enrollment.keys import EnrollmentKeys
from stage5_ops.agents.enrollment.models import MAX_LABELS, LabelChange
from stage5_ops.agents.enrollment.token_format import ID_LENGTH
from stage5_ops.agents.presence.keys import GatewayKeys
from stage5_ops.base.agent_api.capacity import MOST_AGENTS


@dataclass(frozen=True, slots=True)
class Identity:
    """A joined agent, as the server knows it."""

    agent: str
    labels: Mapping[str, str] = field(default_factory=dict)
    revoked: bool = False
    joined_at: str = ""
    revoked_at: str = ""
    token: str = ""
    """The id of its join token; '' for the local agent of a server."""


@dataclass(frozen=True, slots=True)
class Revocation:
    """What revoking an agent does."""

    answer: Answer
    """OK, SAME or NOT_FOUND."""
    is_local: bool
    next_statuses: Mapping[str, Status]
    """By the ids of its tasks: the status that each gets when it is taken back from the agent."""


class Identities:
    """Thread-safe; raises Unavailable and Unanswered. Every change can be repeated."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys, self._own = redis, keys, EnrollmentKeys(keys)
        self._scripts = Scripts(redis, keys, f"{__package__}.scripts")

    def whose(self, credential_hash: str) -> Identity | None:
        """Return the identity for the SHA-256 of a credential, in hexadecimal; also a revoked one. One read."""
        return self.owners([credential_hash])[0]

    def owners(self, credential_hashes: Sequence[str]) -> list[Identity | None]:
        """Like `whose`, for many credentials in one read."""
        if not credential_hashes:
            return []
        with redis_errors():
            records: Any = self._redis.hmget(self._own.credentials, list(credential_hashes))
        return list(map(_identity, records))

    def all(self) -> list[Identity]:
        """Return the newest identity of each name, also revoked ones that are not forgotten, sorted by name."""
        with redis_errors():
            hashes: Any = self._redis.hvals(self._keys.joined_agents)
            records: Any = self._redis.hmget(self._own.credentials, hashes) if hashes else []
        return sorted(filter(None, map(_identity, records)), key=lambda one: one.agent)

    def forgotten(self, agent: str) -> Identity | None:
        """Return the last identity of an agent that `forget` has removed from the lists."""
        with redis_errors():
            credential_hash: Any = self._redis.hget(self._own.forgotten, agent)
        return self.whose(credential_hash) if credential_hash else None

    def join(self, agent: str, token_hash: str, credential_hash: str, apis: int = 1) -> tuple[str, Identity | None]:
        """Enroll an agent with a join token. Returns the answer of join.lua, and the credential's identity.

        `apis` is the number of task-apis, which limits the number of agents.
        """
        arguments = credential_hash, token_hash[:ID_LENGTH], token_hash, str(apis * MOST_AGENTS)
        answer, *record = self._call("join", "", agent, *arguments)
        return answer, _identity(record[0]) if record else None

    def enroll_local(self, agent: str, labels: Mapping[str, str], credential_hash: str) -> Identity:
        """Enroll a server's own agent without a token, or update its labels. A revoked credential stays revoked.

        It replaces an earlier local or direct agent of that name. Raises Rejected if another machine joined with it.
        """
        _, *record = self._call("enroll_local", "server", agent, credential_hash, json.dumps(dict(labels)))
        if identity := _identity(record[0]) if record else None:
            return identity
        raise Rejected(
            f"another machine has joined as {agent!r}, the name of this server's agent; set DTS_AGENT to another name"
        )

    def revoke(self, agent: str, by: str, max_lost: int = Limits().lost, *, dry_run: bool = False) -> Revocation:
        """Revoke an agent's credential. `max_lost` is that of the store, for the tasks that have none."""
        mode = "dry-run" if dry_run else "revoke"
        answer, is_local, tasks = self._call("revoke_agent", by, agent, mode, str(max_lost))
        return Revocation(Answer(answer), bool(is_local), {task_id: Status(status) for task_id, status in tasks})

    def retire(self, agent: str) -> None:
        """Revoke a server's own agent until `enroll_local` is called for it again."""
        self._call("revoke_agent", "server", agent, "retire", str(Limits().lost))

    def confirm_end(self, who: Identity, ended: Mapping[str, str]) -> Answer:
        """Store how boots of a revoked agent have ended, which releases their tasks. Returns OK or FENCED."""
        return Answer(self._call("confirm_end", who.agent, who.agent, who.joined_at, json.dumps(dict(ended))))

    def forget(self, agent: str, seconds: float) -> bool:
        """Remove an agent from all lists if it was revoked so long ago, and has no tasks. Returns whether it has."""
        return Answer(self._call("forget_agent", "", agent, str(milliseconds(seconds)))) is Answer.OK

    def label(self, agent: str, change: LabelChange, by: str) -> tuple[str, Identity | None]:
        """Change an agent's labels. Returns the answer of label_agent.lua, and the identity unless it was refused."""
        arguments = json.dumps(change.labels), json.dumps(change.remove), str(MAX_LABELS)
        answer, *record = self._call("label_agent", by, agent, *arguments)
        return answer, _identity(record[0]) if record else None

    def _call(self, script: str, by: str, agent: str, *arguments: str) -> Any:
        keys, own, gateway = self._keys, self._own, GatewayKeys(self._keys)
        shared = [keys.joined_agents, own.credentials, own.tokens, keys.known_agents]
        of_agent = [keys.agent(agent), keys.in_flight_tasks(agent), keys.seen_agents]
        others = [SecretKeys(keys).secrets, gateway.leases, gateway.boots, own.recent, own.forgotten]
        return self._scripts.call(script, by, [*shared, *of_agent, *others], [agent, *arguments])


def _identity(record: Any) -> Identity | None:
    """A missing or damaged record gives no access."""
    try:
        stored = json.loads(record)
        labels, revoked_at = dict(json.loads(stored["labels"])), stored.get("revokedAt", "")
        joined = stored["joinedAt"], revoked_at, stored["token"]
        return Identity(stored["agent"], labels, bool(revoked_at), *joined)
    except ValueError, TypeError, KeyError:
        return None
