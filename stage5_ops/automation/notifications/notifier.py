"""Notifier: sends notifications, and tries again for a day if a receiver does not take them.

Each receiver has one queue for the runs of each project, and one for that project's problems. A receiver in a secret
has separate queues for each job. A queue sends its next message only when the previous one was accepted or given up,
so that "works again" can't arrive before "failed". Tests and the message `store-down` are sent without a queue.
"""

import json
import logging
import random
import threading
from collections import Counter
from collections.abc import Mapping
from typing import Any, Protocol

from common.clock import Clock
from common.domain.errors import DtsError, Unavailable
from common.domain.tracing import as_server
from common.process.failpoints import failpoint
from common.process.service import Service
from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.automation.notifications.delivery.webhooks import InvalidMessage, NotSent
from stage5_ops.automation.notifications.new_chat import NewChat
from stage5_ops.automation.notifications.rate_limiter import Postponed
from stage5_ops.automation.notifications.store import NotificationStore, StoredNotification, Tried
from stage5_ops.automation.notifications.streaks import REMINDER, TEST

log = logging.getLogger("dts.notifications")

SENDERS_PER_PROJECT, MAX_TOTAL_SENDERS = 32, 160
"""Each project can always have its senders, and gets more while the total allows. Each sender holds two open files."""
HELD, RENEW_EVERY, LONGEST_CLAIM = 15.0, 4.0, 60.0
"""A sender's claim on a queue lasts HELD seconds. It is renewed, but not for a sender that hangs.

Each crash delays a whole queue by HELD. A shorter claim could end while the receiver still works on the message.
"""
FIRST, FACTOR, LONGEST = 5.0, 3.0, 3600.0
"""The wait after the first try, by how much it grows, and the longest one, in seconds."""
SHARE_OF_AGE = 0.25
"""A wait of more than SOONEST is at most this part of the message's age."""
SOONEST = 60.0
"""A new message for the receiver shortens a longer wait to so many seconds."""
INVALID_TRIES = 5
"""A message that its receiver calls invalid is given up after so many tries, if others wait behind it."""
REST = 0.5
CLOSES_WITHIN = 3.0


class Sender(Protocol):
    """Sends one notification; see NotificationSender.send."""

    def send(
        self,
        webhook_id: str,
        url: str,
        body: Mapping[str, Any],
        headers: Mapping[str, str] | None = None,
        default: int = 0,
        *,
        job: str = "",
    ) -> str: ...


def retry_delay(tries: int, age: float, asked: float = 0.0) -> float:
    """Return how many seconds to wait after so many tries of a message that is `age` seconds old.

    Each new message causes a try, so the count alone could mean an hour's wait after a block of ten minutes.
    """
    by_tries = FIRST * FACTOR ** min(tries - 1, 10)
    by_age = max(SOONEST, age * SHARE_OF_AGE)
    return max(asked, min(LONGEST, by_tries, by_age))


class Notifier(Service):
    """Sends to each receiver in order, and in a thread of its own, so that a slow receiver delays no other.

    A notification that was sent when this process is killed is sent again, with the same webhook-id.
    """

    name = "notifier"

    def __init__(self, store: TaskStore, courier: Sender, by: str, clock: Clock) -> None:
        self._store, self._courier, self._by, self._clock = NotificationStore(store), courier, by, clock
        self._new_chat = NewChat(store)
        self._threads: dict[threading.Thread, str] = {}
        """Each with its project; '' is `default` and the server."""
        self._claims: dict[tuple[str, str], float] = {}
        """When each running try began, by the id and the claim of its notification."""
        self._closed = threading.Event()

    def step(self) -> float:
        self._closed.clear()
        self._threads = {thread: project for thread, project in self._threads.items() if thread.is_alive()}
        busy = Counter(self._threads.values())
        for project in ("", *self._store.waiting_projects()):
            free = min(
                SENDERS_PER_PROJECT, max(0, SENDERS_PER_PROJECT - busy[project], MAX_TOTAL_SENDERS - len(self._threads))
            )
            taken = self._store.deliver(free, HELD, self._by, project) if free else []
            for stored in map(StoredNotification, taken):
                thread = threading.Thread(
                    target=as_server(self._keep_sending), args=[stored], name="notification", daemon=True
                )
                self._threads[thread] = project
                thread.start()
        return REST

    def renew_claims(self) -> None:
        """Keep the queues from which it is sending. Thread-safe."""
        for (notification_id, claim), since in self._claims.copy().items():
            if self._clock.monotonic() - since < LONGEST_CLAIM:
                self._store.renew_claim(notification_id, claim, HELD, self._by)

    def close(self) -> None:
        self._closed.set()
        end = self._clock.monotonic() + CLOSES_WITHIN
        for thread in self._threads:
            thread.join(max(0.0, end - self._clock.monotonic()))

    def after_crash(self) -> None:
        self._closed.set()

    def _keep_sending(self, first: StoredNotification) -> None:
        taken = self._send(first)
        while taken:
            taken = self._send(StoredNotification(taken[0]))

    def _send(self, stored: StoredNotification) -> list[dict[str, str]]:
        """Return the next notification for this thread, if one is due."""
        self._claims[stored.notification_id, stored.claim] = self._clock.monotonic()
        try:
            tried = self._tried(stored)
            failpoint("notification-sent")
            return self._record(stored, tried)
        except DtsError as error:
            # It is due again after HELD seconds.
            log.warning(
                "notification %s was sent or has failed, but that could not be stored: %s",
                stored.notification_id,
                error,
            )
        except Exception:
            log.exception("notification %s was not sent", stored.notification_id)
        finally:
            self._claims.pop((stored.notification_id, stored.claim), None)
        return []

    def _record(self, stored: StoredNotification, tried: Tried) -> list[dict[str, str]]:
        """Store how a try ended. Waits for the store, because the receiver would otherwise get the message again."""
        # Only operators can send tests. Others must not use notifications to read what a server answers.
        if stored.event != TEST:
            tried = tried._replace(answer="")
        while True:
            more = 0 if self._closed.is_set() else 1
            try:
                return self._store.finish_and_take(stored, tried, more, HELD, self._by)
            except Unavailable:
                if self._clock.wait(self._closed, REST):
                    raise

    def _deliver(self, stored: StoredNotification) -> str:
        headers = json.loads(stored.headers_json or "{}")
        job = stored.job_id or ""
        return self._courier.send(stored.notification_id, stored.url, stored.body, headers, stored.default, job=job)

    def _test_new_chat(self, test: StoredNotification) -> str:
        url = self._new_chat.url(test)
        answer = self._courier.send(test.notification_id, url, test.body)
        self._new_chat.save(test, url)
        return answer

    def _tried(self, stored: StoredNotification) -> Tried:
        try:
            answer = self._test_new_chat(stored) if stored.new_chat else self._deliver(stored)
        except Postponed as turn:
            return Tried("waiting", stored.error, turn.again_after)
        except NotSent as error:
            log.info("%s was not accepted: %s", stored.notification_id, error)
            soonest = max(SOONEST, error.again_after)
            age = to_seconds_or_zero(stored.tried_at) - to_seconds_or_zero(stored.created_at)
            delay = retry_delay(stored.tries, age, error.again_after)
            # Those that failed together don't come back together.
            again = delay * random.uniform(1.0, 1.1)
            final = error.final or stored.event == TEST
            invalid = isinstance(error, InvalidMessage) and stored.tries >= INVALID_TRIES
            if stored.event == REMINDER:
                # A program may not know this type. It must delay no failure, and the next day brings another one.
                invalid = True
                final = final or stored.tries >= INVALID_TRIES
            state = "failed" if final else "invalid" if invalid else "waiting"
            return Tried(state, str(error), again, error.answer, soonest)
        return Tried("sent", answer=answer)
