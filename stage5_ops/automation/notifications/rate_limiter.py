"""ChatRateLimiter: keeps all task-managers together below the rate of each chat, and combines bursts. Internal."""

import re
from collections import Counter
from collections.abc import Mapping, Sequence
from hashlib import sha256
from math import ceil
from typing import Any
from urllib.parse import urlsplit

from stage5_ops.automation.notifications.delivery.webhooks import NotSent
from stage5_ops.automation.notifications.store import ChatRate, NotificationStore, StoredNotification, project_in
from stage5_ops.automation.notifications.streaks import RUN, TEST

USUAL_RATE = ChatRate(limit=18, period=60.0, burst=5, refill=15.0)
"""DingTalk, WeCom and Telegram take 20 a minute. Two are left for `store-down`, which is sent without the store."""
TEAMS_RATE = ChatRate(limit=23, period=300.0, burst=5, refill=45.0)
"""All workflows that use one connection to Teams post 25 cards in five minutes."""
NAMED = 10
"""How many further messages a combined one names."""
STATES = ("failed", "recovered", "succeeded", "problem", "resolved")
"""Each of these events outdates the earlier ones about its subject."""


class Postponed(NotSent):
    """The notification waits for its turn. That is not a failed try."""


class ChatRateLimiter:
    """Thread-safe. Problems have their own lane, so a burst of failures neither delays nor hides them."""

    def __init__(self, store: NotificationStore, by: str) -> None:
        self._store, self._by = store, by

    def admit(self, notification_id: str, form: str, url: str, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the message to send to this chat now. Raises Postponed, NotSent for a test, and Unavailable."""
        lane = "" if body["type"] == TEST else "problems" if body["type"].startswith("system.") else "runs"
        if lane and (project := project_in(body)):
            # Projects that share a chat get no combined message together.
            lane = f"{lane}:{project}"
        chat = sha256(url.partition("#")[0].encode()).hexdigest()[:32]
        if form == "teams":
            # A URL does not show its connection. Its host names the environment, to which the connection belongs.
            chat, lane = (
                sha256(urlsplit(url).netloc.lower().removesuffix(":443").encode()).hexdigest()[:32],
                lane and f"{lane}:{chat}",
            )
        rate = TEAMS_RATE if form == "teams" else USUAL_RATE
        if wait := self._store.take_turn(notification_id, chat, lane, rate, self._by):
            why = f"the chat's rate limit is reached; try again in {ceil(wait)} s"
            raise Postponed(why, again_after=wait) if lane else NotSent(why)
        if not (others := self._store.combined_with(notification_id)):
            return body
        return {**body, "combined": {"count": len(others), "named": _named(body, others)}}


def _named(first: Mapping[str, Any], others: Sequence[StoredNotification]) -> list[Mapping[str, Any]]:
    """Choose the messages that a combined one names. None of them is outdated by another."""
    latest = {_subject(other.body) or other.notification_id: other for other in others}
    counts, own = Counter(other.event for other in others), latest.get(_subject(first))
    # Rare events come early, like a request for approval among a hundred failures.
    chosen = sorted(latest.values(), key=lambda other: (other is not own, counts[other.event]))[:NAMED]
    return [other.body for other in others if other in chosen]


def _subject(body: Mapping[str, Any]) -> str:
    """Return whose state a message reports; '' if it reports none. The runs of a schedule or job are one subject."""
    kind, _, event = body["type"].partition(".")
    data = body["data"]
    if event not in STATES:
        return ""
    about: str = data.get("problemId") or data.get(f"{kind}Id", "")
    if data.get("newestStatus"):
        return about
    if data.get("run") and not RUN.fullmatch(about):
        return re.sub(r"#\d+", "", data["run"])
    return RUN.sub(r"\1\3", about)
