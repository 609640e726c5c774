"""HookStore: which deliveries have come, and what became of them."""

import json
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass
from enum import StrEnum
from typing import NamedTuple, TypedDict, cast

from common.domain.status import Answer
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.phrases import decode_phrases, encode_phrases, with_phrases
from dts_client.run_names import RunId
from stage5_ops.automation.webhooks.documents import HookDelivery
from stage5_ops.automation.webhooks.keys import HookKeys
from stage5_ops.base.runs import RunRef

DELIVERIES = "hook-deliveries"
"""The name under which the store's observer gets the outcome of each delivery."""
REMEMBERED = 30 * 86_400_000
"""For how many ms a delivery is remembered. GitHub can redeliver for three days, and GitLab for seven."""
KEPT, INVALID_KEPT = 50, 1000
AUDIT_EVERY, AUDIT_UNKNOWN_EVERY = 300_000, 3_600_000
"""The least ms between two audit entries for one hook's refusals, and for those of requests that name no hook."""
AUDITED_PER_HOUR = 20
"""For all hooks together. In 90 days these are 43,200 entries, of the million that the log keeps by default."""
_SHOWN = ("sender", "event", "deliveryId", "address", "reason", "taskId", "workflowId")


class Outcome(StrEnum):
    """What became of a delivery."""

    STARTED = "started"
    REPEATED = "repeated"
    FILTERED = "filtered"
    PING = "ping"
    FAILED = "failed"
    """It is signed, but its run could not be started."""
    REFUSED = "refused"
    """It is not signed with the secret, or not recently."""


class Claim(NamedTuple):
    """What is remembered of a delivery."""

    run_id: str
    event: str
    run: RunRef | None
    """Its run, once that is known to exist."""
    key: str


class Details(RunId, TypedDict, total=False):
    """What became of a delivery, and where it came from."""

    outcome: Outcome
    reason: str | None
    code: str
    event: str
    deliveryId: str
    sender: str
    address: str


@dataclass(frozen=True, slots=True)
class Entry:
    """A delivery for the list. Entries with the same `key` become one, with their number."""

    key: str
    request: str
    outcome: Outcome
    details: Details


class HookStore:
    """Thread-safe; raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys = store.redis, HookKeys(store.keys)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def claim(self, job_id: str, digest: str, run_id: str, event: str, key: str = "") -> Claim:
        """Remember a signed delivery. If it has come before, the result has the run's id, event and key from then."""
        seen = self._keys.seen(job_id, digest)
        run_id, event, id_field, key = self._scripts.call("claim", "", [seen], [run_id, event, REMEMBERED, key])
        return Claim(run_id, event, RunRef.find({id_field: run_id}), key)

    def note_invalid(self, job_id: str, digest: str) -> None:
        """Remember a delivery that gets 200 although a value is invalid."""
        self._scripts.call("note_invalid", "", [self._keys.invalid], [f"{job_id}:{digest}", INVALID_KEPT, REMEMBERED])

    def forget_invalid(self, job_id: str, digest: str) -> None:
        with redis_errors():
            self._redis.zrem(self._keys.invalid, f"{job_id}:{digest}")

    def forget_project(self, project: str) -> None:
        """Forget the deliveries to a project that has no jobs left. It scans all keys."""
        with redis_errors():
            for key in self._redis.scan_iter(self._keys.of_project(project), 10_000):
                self._redis.delete(key)
            for member, _ in self._redis.zscan_iter(self._keys.invalid, f"{project}-*"):
                self._redis.zrem(self._keys.invalid, member)

    def settle(self, job_id: str, digest: str, request: str, run: RunRef) -> Answer:
        """Record that the delivery's run exists. Returns CONFLICT if another request has done that first."""
        (id_field,) = run.document()
        return Answer(self._scripts.call("settle", "", [self._keys.seen(job_id, digest)], [request, id_field]))

    def record(self, job_id: str, entry: Entry) -> None:
        """Add a delivery to the list. Refused ones have their own, so that strangers can't displace the others."""
        key = self._keys.refused(job_id) if entry.outcome is Outcome.REFUSED else self._keys.deliveries(job_id)
        fields = {"key": entry.key, "request": entry.request, "outcome": entry.outcome}
        fields |= {name: cast(str, value) for name in _SHOWN if (value := entry.details.get(name))}
        fields["reasonIds"] = encode_phrases([entry.details.get("reason") or ""])
        self._scripts.call("record", "", [key], [json.dumps(fields), KEPT, REMEMBERED])

    def count_refusal(self, job_id: str) -> int:
        """Count a refused request; '' if it names no hook. Returns how many to audit now, which is usually 0."""
        shared = self._keys.shared_audit
        key, every = (self._keys.audit(job_id), AUDIT_EVERY) if job_id else (shared, AUDIT_UNKNOWN_EVERY)
        return int(self._scripts.call("count_refusal", "", [key, shared], [every, AUDITED_PER_HOUR, REMEMBERED]))

    def deliveries(self, job_id: str) -> list[HookDelivery]:
        """Return the last deliveries, also the refused ones, newest first."""
        with redis_errors(), self._redis.pipeline(transaction=False) as pipe:
            pipe.lrange(self._keys.deliveries(job_id), 0, -1)
            pipe.lrange(self._keys.refused(job_id), 0, -1)
            signed, refused = pipe.execute()
        return sorted(_documents([*signed, *refused]), key=lambda one: one["at"], reverse=True)


def jobs_with_invalid_deliveries(store: TaskStore, since: float) -> set[str]:
    """Return the jobs of `note_invalid`. `since` is in seconds since 1970. Raises Unavailable."""
    with redis_errors():
        members = store.redis.zrangebyscore(HookKeys(store.keys).invalid, since * 1000, "+inf")
    return {str(member).rpartition(":")[0] for member in members}


def _documents(texts: list[str]) -> Iterator[HookDelivery]:
    for text in texts:
        # Another program may have written there.
        with suppress(ValueError, KeyError, TypeError):
            stored = json.loads(text)
            document = {"at": str(stored["at"]), "outcome": stored["outcome"], "count": int(stored["count"])}
            document |= {name: stored.get(name) for name in _SHOWN}
            yield with_phrases(document, decode_phrases(stored.get("reasonIds")))
