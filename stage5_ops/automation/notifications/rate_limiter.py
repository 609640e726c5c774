"""ChatRateLimiter: keeps all task-managers together below the rate of each chat, and combines bursts. Internal."""

from collections import Counter
from collections.abc import Mapping
from hashlib import sha256
from math import ceil
from typing import Any

from stage5_ops.automation.notifications.delivery.webhooks import NotSent
from stage5_ops.automation.notifications.store import ChatRate, NotificationStore, project_in
from stage5_ops.automation.notifications.streaks import TEST

USUAL_RATE = ChatRate(limit=18, period=60.0, burst=5, refill=15.0)
"""DingTalk, WeCom and Telegram take 20 a minute. Two are left for `store-down`, which is sent without the store."""
TEAMS_RATE = ChatRate(limit=23, period=300.0, burst=5, refill=45.0)
"""A workflow of Teams posts 25 cards in five minutes."""
NAMED = 10
"""How many further messages a combined one names."""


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
        rate = TEAMS_RATE if form == "teams" else USUAL_RATE
        if wait := self._store.take_turn(notification_id, chat, lane, rate, self._by):
            why = f"the chat has got as many messages as it takes; try again in {ceil(wait)} s"
            raise Postponed(why, again_after=wait) if lane else NotSent(why)
        if not (others := self._store.combined_with(notification_id)):
            return body
        # Rare events come first, like a request for approval among a hundred failures.
        counts = Counter(other.event for other in others)
        named = sorted(others, key=lambda other: counts[other.event])[:NAMED]
        return {**body, "combined": {"count": len(others), "named": [other.body for other in named]}}
