"""JoinTokens: join tokens in Redis. It stores the hash of each secret, never the secret."""

import json
from contextlib import suppress
from typing import Any

from redis import Redis

from common.domain.status import Answer
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.keys import Keys
from common.store.scripts import Scripts
from common.text.timestamps import to_seconds
from stage5_ops.agents.enrollment.documents import ListedJoinToken
from stage5_ops.agents.enrollment.keys import EnrollmentKeys
from stage5_ops.agents.enrollment.models import NewJoinToken
from stage5_ops.agents.enrollment.token_format import ID_LENGTH

MAX_TOKENS = 1000
"""How many valid tokens each project may have."""
_KEPT = 86_400
"""For how many seconds a token is still listed after it has expired."""


class JoinTokens:
    """Thread-safe; raises Unavailable and Unanswered. Every change can be repeated."""

    def __init__(self, redis: Redis, keys: Keys) -> None:
        self._redis, self._keys = redis, EnrollmentKeys(keys)
        self._scripts = Scripts(redis, keys, f"{__package__}.scripts")

    def announce(self, url: str, fingerprint: str) -> None:
        """Store a server's address, and the fingerprint of its own CA or '', for the join commands from now on."""
        if self.server() != {"url": url, "fingerprint": fingerprint}:
            write_when_full(self._redis, "HSET", self._keys.server, "url", url, "fingerprint", fingerprint)

    def server(self) -> dict[str, str]:
        """Return the `url` and `fingerprint` that were announced; both are '' without a `dts server`."""
        with redis_errors():
            stored: Any = self._redis.hgetall(self._keys.server)
        return {"url": stored.get("url", ""), "fingerprint": stored.get("fingerprint", "")}

    def create(
        self, digest: str, asked: NewJoinToken, by: str, project: str = DEFAULT_PROJECT
    ) -> tuple[Answer, ListedJoinToken | None]:
        """Store a token. Returns OK or SAME with the token, or FULL."""
        token_id, terms = digest[:ID_LENGTH], (json.dumps(asked.labels), asked.seconds, asked.uses, asked.reuse or "")
        arguments = (token_id, digest, *terms, MAX_TOKENS, _KEPT, "serverDigest" if asked.server else "digest")
        owner = "" if project == DEFAULT_PROJECT else project
        answer, *stored = self._scripts.call("create_join_token", by, [self._keys.tokens], (*arguments, owner))
        return Answer(answer), _document(token_id, stored[0], 0) if stored else None

    def all(self, now: float) -> list[ListedJoinToken]:
        """Return the tokens without their hashes, oldest first. Damaged entries give no access, and are left out."""
        with redis_errors():
            stored: Any = self._redis.hgetall(self._keys.tokens)
        found = []
        for token_id, text in stored.items():
            with suppress(ValueError, TypeError, KeyError):
                found.append(_document(token_id, text, now))
        return sorted(found, key=lambda token: token["createdAt"])

    def use_for_server(self, digest: str, claim_hash: str, *, spend: bool) -> str:
        """Check a server's token, and use it up if `spend` is set. Returns the answer of join_server.lua."""
        arguments = digest[:ID_LENGTH], digest, claim_hash, int(spend)
        return str(self._scripts.call("join_server", "", [self._keys.tokens], arguments))

    def revoke(self, token_id: str, by: str) -> Answer:
        """Revoke a token. Returns OK, SAME or NOT_FOUND."""
        return Answer(self._scripts.call("revoke_join_token", by, [self._keys.tokens], [token_id]))


def _document(token_id: str, text: str, now: float) -> ListedJoinToken:
    stored = json.loads(text)
    states = {
        "revoked": "revokedAt" in stored,
        "used": stored["used"] >= stored["uses"],
        "expired": to_seconds(stored["expiresAt"]) <= now,
    }
    return {
        "tokenId": token_id,
        "state": next((state for state, applies in states.items() if applies), "valid"),
        "labels": json.loads(stored["labels"]),
        "reuse": stored.get("reuse"),
        "uses": stored["uses"],
        "used": stored["used"],
        "expiresAt": stored["expiresAt"],
        "createdAt": stored["createdAt"],
        "createdBy": stored["createdBy"],
        "server": "serverDigest" in stored,
        "project": stored.get("project", DEFAULT_PROJECT),
    }
