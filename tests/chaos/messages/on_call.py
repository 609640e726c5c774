"""The person behind DTS_NOTIFY_URL in a chaos run of stage 5."""

import itertools
import json
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from dts_client import Client
from dts_tools.doctor.history.fault_periods import FaultPeriods
from dts_tools.lab.until import WaitTimeout, until
from stage5_ops.base.problems import ProblemKind, split_id
from stage5_ops.system.problems.operations import LONGEST_SILENCE
from stage5_ops.system.problems.store import ProblemStore
from tests.chaos.faults import FaultLoop
from tests.chaos.load import answered
from tests.chaos.messages import rule
from tests.chaos.messages.outcomes import read_outcomes
from tests.chaos.verdict import FeatureVerdict
from tests.stage5.automation.notifications.receiver import WebhookReceiver
from tests.support.journal import Journal

SILENCED = ("no-agent-fits:machine=none", "no-agent-fits:seat=1")
"""The loads `late` and `trust` cause these problems on purpose."""


def receiver_settings(receiver: WebhookReceiver) -> dict[str, str]:
    return {"DTS_NOTIFY_URL": receiver.url, "DTS_PROBLEM_AFTER": str(rule.DELAY)}


def save_messages(receiver: WebhookReceiver, path: Path) -> None:
    messages = zip(receiver.times, receiver.ids, receiver.said, strict=False)
    path.write_text("".join(json.dumps({"arrived": at, "id": name, **body}) + "\n" for at, name, body in messages))


class OnCall:
    """Create it when the system has started, and before its load does. `store` also reads the archive."""

    def __init__(self, receiver: WebhookReceiver, admin: Client, store: TaskStore, journal: Journal) -> None:
        self._receiver, self._admin, self._store, self._journal = receiver, admin, store, journal
        self._absences: list[rule.Absence] = []
        self._numbers = itertools.count(1)
        # The API silences only a problem that exists, and its message might come first.
        answered(lambda: [ProblemStore(store).silence(name, LONGEST_SILENCE, "admin") for name in SILENCED])
        self._ready = time.time()

    @contextmanager
    def schedule_for(self, labels: Mapping[str, str]) -> Iterator[str]:
        """Yield a new schedule that needs these labels, and skips its times while a run waits."""
        name = f"one-machine-{next(self._numbers)}"
        task = {"content": self._journal.task(0), "labels": labels, "onAgentLost": "requeue"}
        answered(lambda: self._admin.apply_schedule(name, task=task, every="1s", overlap="skip"))
        yield name
        answered(lambda: self._admin.pause_schedule(name))

    def wait_for(self, absence: rule.Absence) -> None:
        """Wait until the delay has passed, and the message about this agent has come or is overdue."""
        self._absences.append(absence)
        due = absence.lost + rule.DELAY

        def reported() -> bool:
            return any(message.about.endswith(f":{absence.agent}") for message in rule.open_problems(self._messages()))

        with suppress(WaitTimeout):
            until(lambda: time.time() > due and reported(), due + rule.SLACK - time.time(), every=0.2)

    def expect(self, problem_id: str) -> None:
        """Wait for the message about a problem whose id begins like this. Raises WaitTimeout."""

        def reported() -> bool:
            return any(message.about.startswith(problem_id) for message in rule.open_problems(self._messages()))

        until(reported, 2 * rule.DELAY + rule.ARRIVES_WITHIN, every=0.2, what=f"a message about {problem_id}")

    def verdict(self, storm: FaultLoop) -> FeatureVerdict:
        """Call it when all tasks have ended. Waits for the messages that are missing."""
        outcomes = answered(lambda: list(read_outcomes(self._store, self._journal)))
        forgotten = {f"{ProblemKind.STORE_DOWN}:{fault.member}" for fault in storm.blows}
        facts = rule.Facts(self._ready, FaultPeriods(storm.windows), outcomes, self._absences, SILENCED, forgotten)
        messages: list[rule.Message] = []

        def complete() -> bool:
            messages[:] = self._messages()
            for message in rule.open_problems(messages):
                self._follow_advice(message)
            return not any(rule.missing_messages(facts, messages))

        with suppress(WaitTimeout):
            until(complete, rule.DELAY + rule.ARRIVES_WITHIN, every=0.5)
        wrong = [*rule.missing_messages(facts, messages), *rule.wrong_messages(facts, messages)]
        return FeatureVerdict("messages", rule.HOLDS, len(outcomes), wrong)

    def _follow_advice(self, problem: rule.Message) -> None:
        """End a quarantine, which outlasts the faults that caused it."""
        kind, _, agent = split_id(problem.about)[1].partition(":")
        if kind == ProblemKind.AGENT_UNREADY:
            answered(lambda: self._admin.resume(agent))

    def _messages(self) -> list[rule.Message]:
        found: dict[str, rule.Message] = {}
        for (headers, body), arrived in zip(list(self._receiver.got), self._receiver.times, strict=False):
            found.setdefault(headers["webhook-id"], _message(json.loads(body), arrived))
        return list(found.values())


def _message(body: Mapping[str, Any], arrived: float) -> rule.Message:
    (kind, _, event), data = body["type"].partition("."), body["data"]
    about = data["problemId" if kind == "system" else f"{kind}Id"]
    at, since = map(to_seconds_or_zero, (body["timestamp"], data.get("since")))
    if about == ProblemKind.STORE_DOWN:
        # Each task-manager reports this by itself, directly, and with its name first.
        about, at = f"{about}:{data['summary'].split()[0]}", arrived
    return rule.Message(
        event, about, at, arrived, since, data.get("schedules", ()), data.get("lastLine", ""), data.get("project", "")
    )
