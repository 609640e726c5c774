"""ChatRateLimiter: keeps all task-managers together below the rate of each chat, and combines bursts.

A burst is a period in which many jobs send messages to one chat or mailbox. The messages of the first five jobs are
sent immediately. The first summary follows after the rate's `refill`, and further ones after the PAUSES, so no message
waits longer than the last pause. The burst ends when no further job has sent a message for that long. Successes and
reminders don't prolong it, and a restart of the server does not make a message wait longer.

Only a job's first message counts towards a burst, so that one unstable job does not delay the others. Its second and
third are sent immediately, unless more than five jobs have also sent that many. From its fourth on, or from its second
during a burst of more than five jobs, its messages go into separate summaries, which all such jobs share. A schedule
without a job counts as one job. So does any other task or workflow, together with its retries and subtasks.
scripts/lanes.lua does the counting.
"""

from collections.abc import Mapping
from hashlib import sha256
from math import ceil
from typing import Any
from urllib.parse import urlsplit

from common.features.notifications.receivers import MAIL
from stage5_ops.automation.notifications.delivery.summaries import WORK, summarize
from stage5_ops.automation.notifications.delivery.webhooks import NotSent
from stage5_ops.automation.notifications.store import ChatRate, NotificationStore, StoredNotification, project_in
from stage5_ops.automation.notifications.streaks import TEST

PAUSES = (300.0, 900.0)
"""The failures of an outage come minutes apart, which is far below any rate. See ChatRate.pauses."""
USUAL_RATE = ChatRate(limit=18, period=60.0, burst=5, refill=15.0, pauses=PAUSES)
"""DingTalk, WeCom and Telegram take 20 a minute. Two are left for `store-down`, which is sent without the store."""
TEAMS_RATE = ChatRate(limit=23, period=300.0, burst=5, refill=45.0, pauses=PAUSES)
"""All workflows that use one connection to Teams post 25 cards in five minutes."""
MAIL_RATE = USUAL_RATE._replace(limit=0)


class Postponed(NotSent):
    """The notification waits for its turn. That is not a failed try."""


class ChatRateLimiter:
    """Thread-safe. Problems and approvals have their own lanes, so failures neither delay nor hide them."""

    def __init__(self, store: NotificationStore, by: str) -> None:
        self._store, self._by = store, by

    def admit(self, notification_id: str, form: str, url: str, body: Mapping[str, Any]) -> Mapping[str, Any]:
        """Return the message for this chat or mailbox. Raises Postponed, NotSent for a test, and Unavailable."""
        lane = _lane_of(body["type"])
        if form == MAIL and lane != "runs":
            return body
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
        rate = {"teams": TEAMS_RATE, MAIL: MAIL_RATE}.get(form, USUAL_RATE)
        if wait := self._store.take_turn(notification_id, chat, lane, rate, self._by):
            why = f"the chat's rate limit is reached; try again in {ceil(wait)} s"
            raise Postponed(why, again_after=wait) if lane else NotSent(why)
        first = StoredNotification(self._store.notification(notification_id))
        others = self._store.combined_with(first)
        bodies = [{**body, WORK: first.work}, *({**other.body, WORK: other.work} for other in others)]
        summary = summarize(bodies, form)
        count = summary["combined"]["count"] if "combined" in summary else 0
        if count < len(others):
            ids = [other.notification_id for other in others]
            self._store.shorten_summary(notification_id, ids[:count], ids[count:], self._by)
        return summary


def _lane_of(event: str) -> str:
    if event == TEST:
        return ""
    if event.startswith("system."):
        return "problems"
    return "approvals" if event.endswith(".approval") else "runs"
