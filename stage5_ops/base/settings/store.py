"""SharedSettings: the records of all servers, what the store remembers, and the values that follow."""

import json
import logging
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import cached_property, partial
from typing import Any

from common.domain.errors import Unavailable
from common.domain.status import Status
from common.features.notifications.receivers import Notify
from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from stage5_ops.base.settings.chat import CHAT, CHAT_SECRET
from stage5_ops.base.settings.record import SettingsRecord

log = logging.getLogger("dts.settings")

RECORDS, REMEMBERED, SERVERS = "settings:processes", "settings:remembered", "problems:servers"
SECRETS = "secrets"
UNKNOWN = 10**12 + 1
"""The retention of a store that has older data than the default allows, and remembers no value. Nothing is so old."""
MARGIN = 86_400
"""By how many seconds or entries data must exceed the default for that, because deletion can lag behind."""
STREAM_NODE = 100
"""Redis trims a stream in nodes of so many entries."""


class SharedSettings:
    """Reads the store once, when it is created. Raises Unavailable.

    A record counts while its process runs. That of a `dts server` counts until the server is forgotten.
    """

    def __init__(self, store: TaskStore, process: str = "", own: SettingsRecord | None = None) -> None:
        """`process` is like "manager m1". Its record `own` counts even if it can't be stored."""
        self._store, self._process, redis, space = store, process, store.redis, store.keys.namespace
        with redis_errors():
            self._stored = {str(name): text for name, text in redis.hgetall(space + RECORDS).items()}
            self.remembered = {str(name): json.loads(text) for name, text in redis.hgetall(space + REMEMBERED).items()}
            self.running, expected = {process}, set()
            if self._stored.keys() - {process}:
                now, announced = store.now() * 1000, redis.hgetall(store.keys.announced_features)
                self.running |= {str(name) for name, text in announced.items() if json.loads(text)["expires"] > now}
                expected = {json_object(text).get("name") for text in redis.hvals(space + SERVERS)}
            if own and own.retentions and not own.digests and redis.exists(store.keys.archive_id):
                # With an archive, schedulers delete nothing.
                own = own._replace(retentions={})
        self.records = {
            name: SettingsRecord._make(json.loads(text)[: len(SettingsRecord._fields)])
            for name, text in self._stored.items()
            if name != process and (name in self.running or name.partition(" ")[2] in expected)
        } | ({process: own} if own and (own.retentions or own.digests) else {})

    def retention(self, name: str, has_older: Callable[[float], bool] | None = None) -> float:
        """Return the longest value of any server. Unless all have set one, the remembered value counts, too.

        `has_older` returns whether a value would delete something. It is called if nothing is remembered or set.
        """
        longest = max((value for value, _ in self.values(name).values()), default=UNKNOWN)
        if has_older and name not in self.remembered and not self._chosen(name):
            with_history = has_older(longest + MARGIN)
            with suppress(Unavailable):
                self.remember(name, UNKNOWN if with_history else 0)
                if with_history:
                    log.warning("DTS_%s is not set; its default would delete old data, so it is not used", name.upper())
        return max(longest, self._chosen(name))

    def values(self, name: str) -> dict[str, tuple[float, bool]]:
        """Return each process's value of a retention, and whether somebody has set it."""
        return {
            process: record.retentions[name] for process, record in self.records.items() if name in record.retentions
        }

    def store_retention(self, name: str) -> float:
        """Return the value of one of IN_STORE for a store without an archive."""
        return self.retention(name, partial(self._has_older, name))

    @property
    def has_notify_url(self) -> bool:
        """Whether a server has a receiver in DTS_NOTIFY_URL."""
        return any(record.receivers for record in self.records.values())

    @cached_property
    def uses_chat(self) -> bool:
        """Whether the team's chat is the default receiver. The first use reads the store."""
        if self.has_notify_url:
            return False
        with redis_errors():
            return bool(self._store.redis.hexists(self._store.keys.namespace + SECRETS, CHAT_SECRET))

    def receiver_rules(self) -> list[dict[str, Any]]:
        """Return the `receivers` of the server with the most, or the remembered ones if none has DTS_NOTIFY_URL."""
        given = [record for _, record in sorted(self.records.items()) if record.receivers is not None]
        rules = max(given, key=lambda one: list(one.reach)).receivers if given else self.remembered.get("notify_url")
        return rules or []

    def receivers(self, own: Sequence[Notify]) -> list[Notify]:
        """Return the default receivers. One that this process lacks gets a placeholder, whose messages wait."""
        if not own and self.uses_chat:
            return [CHAT]
        missing = list(enumerate(self.receiver_rules(), 1))[len(own) :]
        return [*own, *(Notify.model_construct(url=f"secret:receiver-{number}", **rule) for number, rule in missing)]

    def has_better_sender(self) -> bool:
        """Return whether a running task-manager has receivers, or settings for sending, that this one lacks."""
        own = list(self.records[self._process].reach)
        return any(list(record.reach) > own for name, record in self.records.items() if name in self.running)

    def publish(self) -> None:
        """Store this process's record and what is to be remembered, and delete the records that no longer count."""
        if own := self.records.get(self._process):
            if (text := json.dumps(own)) != self._stored.get(self._process):
                self._put(RECORDS, self._process, text)
            for name in filter(self._chosen, own.retentions):
                self.remember(name, self._chosen(name))
            if own.receivers is not None:
                self.remember("notify_url", self.receiver_rules())
            elif own.digests and self.uses_chat:
                # The chat has replaced the setting, so removing the chat is like emptying the setting.
                self.remember("notify_url", [])
        for name in self._stored.keys() - self.records.keys():
            self._put(RECORDS, name, "")

    def remember(self, name: str, value: object) -> None:
        if self.remembered.get(name) != value:
            self.remembered[name] = value
            self._put(REMEMBERED, name, json.dumps(value))

    def _chosen(self, name: str) -> float:
        """Return the longest retention that somebody has set and that still counts; 0 if there is none."""
        earlier = self.remembered.get(name, 0)
        return max((value if is_set else earlier for value, is_set in self.values(name).values()), default=0)

    def _has_older(self, name: str, limit: float) -> bool:
        redis, keys, before = self._store.redis, self._store.keys, max(0, int((self._store.now() - limit) * 1000))
        with redis_errors():
            if name == "audit_entries":
                return redis.xlen(keys.audit) > limit
            if name == "audit_retention":
                return len(redis.xrange(keys.audit, max=before, count=STREAM_NODE + 1) or ()) > STREAM_NODE
            return any(redis.zcount(keys.index(status), 0, before) for status in Status if status.final)

    def _put(self, key: str, field: str, text: str) -> None:
        command, *value = ("HSET", text) if text else ("HDEL",)
        write_when_full(self._store.redis, command, self._store.keys.namespace + key, field, *value)
