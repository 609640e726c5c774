"""The daily reminder of the scheduled jobs that still fail. Internal.

ReminderTimer only leaves a note. So the planner decides on reminders in order with the ends of runs, and exactly once.
"""

from collections.abc import Iterator
from dataclasses import dataclass, field

from common.clock import Clock
from common.features.notifications.receivers import Notify
from common.features.stage5.teams.names import Names
from common.process.service import Service, next_tick
from common.startup.waker import LONGEST_REST
from common.store.tasks import TaskStore
from common.text.formatting import compact_json, json_object
from common.text.timestamps import to_seconds, to_seconds_or_zero
from stage5_ops.automation.notifications.defaults import DefaultReceivers
from stage5_ops.automation.notifications.failing.jobs import FailingJob, find_failing
from stage5_ops.automation.notifications.failing.record import ANY_CAUSE, Address, Record
from stage5_ops.automation.notifications.keys import NotificationKeys
from stage5_ops.automation.notifications.plan import Plan
from stage5_ops.automation.notifications.store import NotificationStore

DAY = 86_400.0
CHECK_EVERY = 900.0


class ReminderTimer(Service):
    """Every task-manager runs it. Between two checks, it sends no command to the store."""

    name = "reminders"

    def __init__(self, store: TaskStore, clock: Clock, by: str) -> None:
        self._store = store
        self._clock = clock
        self._by = by
        self._checked_at = 0.0

    def step(self) -> float:
        # The monotonic clock stands still while a machine is suspended.
        now = self._clock.time()
        if abs(now - self._checked_at) >= CHECK_EVERY:
            self._checked_at = now
            self.check()
        return next_tick(LONGEST_REST)

    def check(self) -> None:
        """Leave a note for each project in which a scheduled job fails."""
        if self._store.hold():
            return
        names = Names(self._store)
        for project in sorted({names.project(failing.series.id) for failing in _scheduled(self._store, None)}):
            NotificationStore(self._store).request_reminders(project, self._by)


@dataclass(slots=True)
class Reminder:
    """The failing jobs of one receiver in one project."""

    receiver: Notify
    jobs: list[tuple[FailingJob, Record, Address]] = field(default_factory=list)

    def has_news(self, now: float) -> bool:
        """Return whether the receiver has had no message about one of the jobs for a day, or none at all."""
        return any(
            not record.causes_sent_to(address) or abs(now - record.reports[address.exact].at) >= DAY
            for _, record, address in self.jobs
        )


def plan_reminders(store: TaskStore, defaults: DefaultReceivers, project: str, at: str, plan: Plan) -> list[Reminder]:
    """Return the reminders that are due at this timestamp, and record them in the plan. Raises Unavailable."""
    now = to_seconds(at)
    reminders = _by_receiver(store, defaults, project, now, plan)
    times_key = NotificationKeys(store.keys).reminded
    times = json_object(plan.read(times_key, project))
    recent = {exact: last for exact, last in times.items() if abs(now - last) < DAY}
    due = {exact: reminder for exact, reminder in reminders.items() if exact not in recent and reminder.has_news(now)}
    plan.write(times_key, project, compact_json(recent | dict.fromkeys(due, now)))
    for reminder in due.values():
        for failing, record, address in reminder.jobs:
            record.add_report(address, min(record.causes_sent_to(address), default=ANY_CAUSE), now)
            plan.write_record(failing.series.key(store.keys), record)
    return list(due.values())


def _by_receiver(
    store: TaskStore, defaults: DefaultReceivers, project: str, now: float, plan: Plan
) -> dict[str, Reminder]:
    """Return the failing jobs of each receiver by its address, whether or not a reminder is due."""
    reminders: dict[str, Reminder] = {}
    for failing in _scheduled(store, frozenset([project])):
        series = failing.series
        receivers = series.receivers(store, defaults.of(project))
        ended = to_seconds_or_zero(failing.finished_at)
        # The note about a later end is still unread.
        if not receivers or 0 < ended - now < DAY:
            continue
        addresses = list(map(defaults.address_of, receivers))
        record = plan.read_record(series.key(store.keys), store.keys.schedule(series.id), addresses, ended)
        if not record.failures and record.newest.created_at > failing.finished_at:
            # A newer run has succeeded, and is being retried.
            continue
        record.failures = max(1, record.failures)
        plan.write_record(series.key(store.keys), record)
        wanted = {
            address: receiver
            for receiver, address in zip(receivers, addresses, strict=True)
            if "failed" in receiver.on and (record.failures >= receiver.after or record.causes_sent_to(address))
        }
        for address, receiver in wanted.items():
            if defaults.may_use(receiver, series.job_id, project):
                reminders.setdefault(address.exact, Reminder(receiver)).jobs.append((failing, record, address))
    return reminders


def _scheduled(store: TaskStore, projects: frozenset[str] | None) -> Iterator[FailingJob]:
    """Other jobs report each failed run, and may never run again."""
    for failing in find_failing(store, projects):
        if failing.series.schedule and failing.series.schedule.next:
            yield failing
