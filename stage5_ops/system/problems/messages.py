"""Decides who gets which message about a problem."""

import logging
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from common.domain.errors import CorruptTask, InvalidSchedule
from common.features.notifications.receivers import Notify, secret_of
from common.features.stage5.teams.projects import DEFAULT_PROJECT, OF_PROJECT
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from common.text.timestamps import from_seconds, to_seconds_or_zero
from stage5_ops.automation.notifications.audience import Subject, find_subject, nearest_receivers
from stage5_ops.automation.notifications.defaults import DefaultReceivers
from stage5_ops.automation.notifications.store import NotificationStore, notification
from stage5_ops.automation.notifications.streaks import webhook_body
from stage5_ops.base.problems import Problem, ProblemKind
from stage5_ops.system.problems.finding.notifications import receiver_name
from stage5_ops.system.problems.project_view import without_details
from stage5_ops.system.problems.store import Entry, Recipient

log = logging.getLogger("dts.problems")

PROBLEM, RESOLVED = "problem", "resolved"
REMIND_AFTER = 86_400.0
SENT_ONCE = (ProblemKind.AGENT_LOST, ProblemKind.RESULTS_WITHHELD, ProblemKind.PARAMETER_EMPTY, ProblemKind.DAY_SKIPPED)
"""These problems get no reminder, unless they hold up work."""
SEARCHED = 200
"""How many of the newest notifications are searched for one that has reported a problem already."""
FOUND_WITHIN = 60.0
"""Such a notification can be so many seconds older than the problem, which only the next scan finds."""
Message = Mapping[str, str]
"""The fields of a new notification."""


def problem_body(problem: Problem, event: str, at: str, *, reminder: bool = False) -> dict[str, Any]:
    """Return the message for the event PROBLEM or RESOLVED, as NotificationSender takes it."""
    return webhook_body("system", event, at, {**problem.document(), "reminder": reminder or None})


def receivers_of(levels: Sequence[Sequence[Notify]]) -> Iterator[tuple[Notify, list[str]]]:
    """Yield the receivers of a problem with their events. One that gets it because of `failed` gets its end, too."""
    chosen = nearest_receivers(levels, PROBLEM)
    for receiver in chosen:
        yield receiver, [PROBLEM] if PROBLEM in receiver.on and RESOLVED not in receiver.on else [PROBLEM, RESOLVED]
    for receiver in nearest_receivers(levels, RESOLVED):
        if RESOLVED in receiver.on and PROBLEM not in receiver.on and receiver not in chosen:
            yield receiver, [RESOLVED]


class ProblemMessages:
    """Only reads the store. The scan stores the messages together with the entries that record them."""

    def __init__(self, store: TaskStore, defaults: Sequence[Notify]) -> None:
        self._store, self._defaults = store, defaults
        self.has_receiver = bool(nearest_receivers([defaults], PROBLEM))

    def due(self, entry: Entry, now: float) -> tuple[Entry, list[Message]]:
        """Return the first messages and reminders for a problem whose delay has passed, and the entry after them."""
        problem = entry.problem
        if problem.kind is ProblemKind.RUN_LATE:
            # The event `late` has reported it.
            return entry, []
        reminds = problem.kind not in SENT_ONCE or problem.runs or problem.schedules or problem.jobs
        # A time in the future is from a clock that was wrong.
        notified = {known.key: replace(known, notified_at=min(known.notified_at, now)) for known in entry.notified}
        messages = []
        for recipient, part in self._audience(problem):
            known = notified.get(recipient.key)
            if known and not (reminds and now - known.notified_at >= REMIND_AFTER):
                continue
            notified[recipient.key] = replace(recipient, notified_at=now)
            if PROBLEM in recipient.events and (known or not self._reported_otherwise(problem, recipient)):
                messages.append(_message(recipient, part, PROBLEM, from_seconds(now), reminder=bool(known)))
        return replace(entry, notified=list(notified.values())), messages

    def resolved(self, entry: Entry) -> list[Message]:
        """Return the messages about the end of a problem, for those who were notified of it.

        That includes a default receiver that was removed. If it returns, it gets the messages that still wait.
        """
        problem = replace(entry.problem, runs=(), schedules=(), jobs=())
        return [
            _message(recipient, problem, RESOLVED, entry.ended_at)
            for recipient in entry.notified
            if RESOLVED in recipient.events
        ]

    def _audience(self, problem: Problem) -> Iterator[tuple[Recipient, Problem]]:
        """Yield each receiver once, with the part of the problem that concerns it."""
        own: dict[str, tuple[Recipient, list[Subject]]] = {}
        defaults = DefaultReceivers(self._store, self._defaults)
        for subject in self._subjects(problem):
            # The text of a problem of the server can name any project, so its work gets a message without details.
            project = subject.project if not problem.project and len(defaults.projects) > 1 else ""
            for receiver, events in receivers_of(subject.levels):
                recipient = Recipient(
                    receiver.url, receiver.headers, 0, subject.job_of(receiver), events, project=project
                )
                first, subjects = own.get(recipient.key, (recipient, []))
                merged = replace(first, job=first.job or recipient.job, events=sorted({*first.events, *events}))
                own[recipient.key] = merged, [*subjects, subject]
        of_project = list(receivers_of([defaults.own(problem.project)]))
        for receiver, events in of_project:
            recipient = Recipient(
                receiver.url, receiver.headers, 0, OF_PROJECT if secret_of(receiver.url) else "", events
            )
            same, _ = own.pop(recipient.key, (recipient, []))
            yield replace(recipient, events=sorted({*same.events, *events})), problem
        failing = problem.subject if problem.kind is ProblemKind.NOTIFICATIONS_FAILING else ""
        heard = any(receiver_name(receiver.url) != failing for receiver, _ in of_project)
        for receiver, events in () if heard else receivers_of([self._defaults]):
            recipient = Recipient(receiver.url, receiver.headers, 0, "", events)
            same, _ = own.pop(recipient.key, (recipient, []))
            same, _ = own.pop(replace(recipient, project=DEFAULT_PROJECT).key, (same, []))
            job = same.job if secret_of(receiver.url) else ""
            # The URL of a default receiver is stored nowhere.
            yield Recipient("", {}, self._defaults.index(receiver), job, sorted({*same.events, *events})), problem
        for recipient, subjects in own.values():
            yield recipient if secret_of(recipient.url) else replace(recipient, job=""), _part(problem, subjects)

    def _subjects(self, problem: Problem) -> Iterator[Subject]:
        names: list[Mapping[str, object]] = [run.document() for run in problem.runs]
        names += [{"scheduleId": schedule_id} for schedule_id in problem.schedules]
        with_runs: set[object] = set()
        for name in names:
            if name.get("scheduleId") in with_runs:
                # The receivers of its run are nearer.
                continue
            try:
                subject = find_subject(self._store, {**name, "event": PROBLEM})
            except (ValueError, KeyError, TypeError, AttributeError, CorruptTask, InvalidSchedule) as error:
                log.debug("the receivers of %s can't be read: %s", name, error)
                continue
            if any(subject.levels):
                with_runs.add(subject.data.get("schedule", ""))
            yield subject

    def _reported_otherwise(self, problem: Problem, recipient: Recipient) -> bool:
        """Return whether `missed` or `late` has reported to this receiver that a schedule does not run."""
        if problem.kind not in (ProblemKind.SCHEDULE_BROKEN, ProblemKind.SCHEDULE_STUCK):
            return False
        return any(
            sent["event"] in ("schedule.missed", "schedule.late")
            and (sent["about"], sent["url"]) == (problem.subject, recipient.url)
            and int(sent.get("default", 0)) == recipient.default
            and sent["state"] != "failed"
            and to_seconds_or_zero(sent["createdAt"]) >= to_seconds_or_zero(problem.since) - FOUND_WITHIN
            for sent in NotificationStore(self._store).notifications(SEARCHED)
        )


def _part(problem: Problem, subjects: Sequence[Subject]) -> Problem:
    """Return the problem without the work of others."""
    own = {(subject.kind, subject.id) for subject in subjects}
    own |= {(kind, subject.data.get(kind) or "") for subject in subjects for kind in ("schedule", "job")}
    return replace(
        problem,
        runs=[run for run in problem.runs if (run.kind, run.id) in own],
        schedules=[name for name in problem.schedules if ("schedule", name) in own],
        jobs=[name for name in problem.jobs if ("job", name) in own],
    )


def _message(to: Recipient, problem: Problem, event: str, at: str, *, reminder: bool = False) -> Message:
    if not to.url and problem.project not in ("", DEFAULT_PROJECT):
        problem = replace(problem, summary=phrase("team.whose", "Project {}: {}", problem.project, problem.summary))
    body = problem_body(without_details(problem) if to.project else problem, event, at, reminder=reminder)
    body["data"] |= {"project": to.project} if to.project else {}
    fields = notification(to.url, body["data"]["problemId"], body, to.headers, to.default)
    return {**fields, "job": to.job} if to.job else fields
