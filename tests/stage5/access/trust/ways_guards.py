"""The guards. Each tries one way in, and returns what happened, in the words of the table in test_ways.py."""

import json
import re
from collections.abc import Callable
from dataclasses import dataclass
from typing import Any

from common.features.upgrades.versions import FEATURES, LATE_AFTER, STAGE_5_FEATURES
from tests.stage5.access.trust import ways
from tests.stage5.access.trust.ways import Enter, Work
from tests.stage5.access.trust.ways_site import ADMIN, OPERATOR, STRANGER, Refused, Site
from tests.stage5.automation.approvals.conftest import ROLES
from tests.stage5.automation.notifications.receiver import WebhookReceiver

VALUE = "the-value-of-the-key"


@dataclass
class Guards:
    site: Site
    receiver: WebhookReceiver
    way: Callable[[Work], Enter]
    in_job: bool
    cases: int = 0

    def role(self) -> str:
        _, enter = self._prepare()
        for who in (STRANGER, "vera", "rita", OPERATOR, ADMIN):
            if self._enter(enter, "^(303|401|403)", who):
                return "no-caller" if who == STRANGER else "signature" if self.way is ways.hook else ROLES[who]
        return "nobody"

    def secrets(self) -> str:
        self._allow("key", VALUE)
        task = self.site.run(self._enter(self._prepare(secrets={"KEY": "key"})[1]))
        assert task
        assert task.secret_values == {"key": VALUE}
        _, enter = self._prepare(secrets={"KEY": "key"})
        self._forbid("key")
        return self._outcome(self._enter(enter, "the secret key"))

    def revision(self) -> str:
        self._allow("key", VALUE)
        work, enter = self._prepare(secrets={"KEY": "key"})
        work.store_job(**json.loads(json.dumps(work.job or {"task": work.task}).replace("./old", "./new")))
        return self._outcome(self._enter(enter, "was changed or removed since"))

    def files(self) -> str:
        old, new = self.site.upload(ADMIN, b"old"), self.site.upload(ADMIN, b"new")
        work, enter = self._prepare(files=old)
        work.store_job(**json.loads(json.dumps(work.job or {"task": work.task}).replace(old, new)))
        task = self.site.run(self._enter(enter))
        assert task
        return {old: "old", new: "new"}[task.spec.files]

    def receivers(self) -> str:
        notify, calls = {"url": "secret:url", "on": ["succeeded"]}, len(self.receiver.got)
        self._allow("url", self.receiver.url)
        assert self.site.run(self._enter(self._prepare(notify=notify)[1]))
        self.site.notify()
        assert len(self.receiver.got) == calls + 1
        _, enter = self._prepare(notify=notify)
        self._forbid("url")
        if not (task_id := self._enter(enter, "the secret url")):
            return "refused"
        assert self.site.run(task_id)
        assert "the secret url" in str(self.site.notify())
        return "not-sent" if len(self.receiver.got) == calls + 1 else "sent"

    def approval(self) -> str:
        work, enter = self._prepare()
        work.store_job(**work.job or {"task": work.task}, approval={"within": "4h"})
        task_id = self._enter(enter)
        if task := self.site.run(task_id):
            return "runs" if task.job else "no-job"
        self.site.backend.ready()
        self.site.do("bob", "POST", f"tasks/{task_id}/approve")
        assert self.site.run(task_id)
        return "asks"

    def outer(self) -> str:
        work, enter = self._prepare()
        if work.outer:
            work.store_outer(**work.outer, approval={"role": "admin"})
        enter(self._usual)
        if any(map(self.site.run, self.site.pending())):
            return "runs" if work.outer else "no-job"
        self.site.lead()
        (request,) = self.site.do("bob", "GET", "approvals")["approvals"]
        assert request["refusal"]["code"] == "FORBIDDEN"
        shown = self.site.do("boss", "GET", f"tasks/{request['taskId']}/approval")["tasks"]
        assert [task["content"] for task in shown].count("./old") == 1
        self.site.do("boss", "POST", f"tasks/{request['taskId']}/approve")
        self.site.lead()
        assert self.site.run(*self.site.pending())
        return "asks"

    def features(self) -> str:
        self.site.store.announce("scheduler s0", {*STAGE_5_FEATURES, *FEATURES} - {LATE_AFTER}, 10**6)
        try:
            _, enter = self._prepare(lateAfter=3600)
        except Refused as error:
            return "earlier" if "scheduler s0" in str(error) else str(error)
        return self._outcome(self._enter(enter, "scheduler s0"))

    def limits(self) -> str:
        _, enter = self._prepare()
        self.site.limit(0)
        try:
            enter(self._usual)
        except Refused as error:
            return "refused" if str(error).startswith("429") and not self.site.pending() else str(error)
        finally:
            self.site.limit(1000)
        if self.site.pending():
            return "exempt"
        self.site.lead()
        return "waits" if self.site.pending() else "lost"

    def trust(self) -> str:
        def is_trusted(author: str, sender: str) -> bool:
            task_id = self._enter(self._prepare(author)[1], who=sender)
            return bool(self.site.do(ADMIN, "GET", f"tasks/{task_id}")["trusted"])

        by_author = is_trusted(ADMIN, self._usual)
        try:
            by_sender = is_trusted(OPERATOR, ADMIN)
        except Refused as error:
            return "always" if by_author and "only an admin" in str(error) else str(error)
        return {(True, True): "always", (True, False): "author", (False, True): "sender"}[by_author, by_sender]

    @property
    def _usual(self) -> str:
        return ADMIN if self.way is ways.replay else OPERATOR

    def _prepare(self, author: str = ADMIN, **fields: Any) -> tuple[Work, Enter]:
        self.site.store.cancel(self.site.pending(), "test")
        self.cases += 1
        work = Work(self.site, f"case{self.cases}", {"content": "./old", **fields}, author, self.in_job)
        return work, self.way(work)

    def _enter(self, enter: Enter, reason: str = "", who: str = "") -> str:
        """Return the id of the task that waits now, or '' if it was refused for this reason."""
        try:
            enter(who or self._usual)
        except Refused as error:
            if not reason or not re.search(reason, str(error)):
                raise
            assert not self.site.pending()
            return ""
        (task_id,) = self.site.pending()
        return task_id

    def _outcome(self, task_id: str) -> str:
        if not task_id:
            return "refused"
        if task := self.site.run(task_id):
            return task.spec.content.removeprefix("./") if task.job else "no-job"
        assert "the secret key" in self.site.do(ADMIN, "GET", f"tasks/{task_id}")["error"]
        return "fails"

    def _allow(self, secret: str, value: str) -> None:
        access = {"jobs": ["case*"]} if self.in_job else {"anyTask": True}
        self.site.do(ADMIN, "PUT", f"secrets/{secret}", value=value, **access)

    def _forbid(self, secret: str) -> None:
        self.site.do(ADMIN, "PUT", f"secrets/{secret}", jobs=["deploy"], anyTask=False)
