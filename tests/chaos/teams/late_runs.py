"""Tasks, workflows and a schedule with `lateAfter`, and a receiver that counts their notifications."""

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import suppress
from functools import partial

from common.store.tasks import TaskStore
from common.text.timestamps import to_seconds_or_zero
from dts_client import Client, Query
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import Load, answered
from tests.stage5.automation.notifications.receiver import WebhookReceiver
from tests.support.journal import Journal

SUBMIT_INTERVAL, SCHEDULE = 0.5, "punctual"
SOON, MUCH_LATER = 1.5, 12.0
"""Values of `lateAfter`: about as long as the tasks take, and a time at which most have left Redis for the archive."""
DELIVERED_WITHIN = 180.0
"""A task-manager that dies while it sends a notification delays that."""


class LateLoad(BackgroundLoad):
    """`store` also reads the archive."""

    name, holds = "late", "each run that ended too late was reported once, and no other run was"

    def __init__(self, client: Client, store: TaskStore, load: Load, journal: Journal, receiver: WebhookReceiver):
        super().__init__("late runs", (self._submit, SUBMIT_INTERVAL))
        self._client, self._store, self._load, self._journal, self._receiver = client, store, load, journal, receiver
        self._notify = {"url": receiver.url, "on": ["late"]}
        self._runs: dict[str, tuple[float, list[str]]] = {}
        """The id of each task or workflow -> its lateAfter, and its tasks."""
        self._unplaceable: list[str] = []

    def start(self) -> None:
        task = {"content": self._journal.task(1)}
        times = {"every": "2s", "overlap": "allow", "catchUp": "all", "lateAfter": SOON}
        answered(lambda: self._client.apply_schedule(SCHEDULE, task=task, notify=self._notify, **times))
        # So at least one run is late, however short the run is.
        self._submit(0)
        self._wait_for({*self._unplaceable})
        super().start()

    def stop(self) -> None:
        self.join()
        answered(lambda: self._client.pause_schedule(SCHEDULE))
        self._cancel_unplaceable()

    def task_ids(self) -> list[str]:
        return [task_id for _, tasks in self._runs.values() for task_id in tasks]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        overdue = {run_id: self._overdue(*run) for run_id, run in self._runs.items()}
        scheduled = {
            task.task_id: to_seconds_or_zero(task.finished_at)
            - to_seconds_or_zero(task.task_id.rpartition(".")[2])
            - SOON
            for task in self._client.tasks(query=Query(tags={"schedule": SCHEDULE}))
        }
        self._wait_for({run_id for run_id, seconds in overdue.items() if seconds > 0})
        self._wait_for({run_id for run_id, seconds in scheduled.items() if seconds > 0}, unless=SCHEDULE)
        reported = self._reported()
        # A run is also rightly reported if its command ended in time, and its result was stored too late.
        overdue |= {run_id: self._overdue(*run, "updated_at") for run_id, run in self._runs.items() if reported[run_id]}
        for task in filter(None, self._store.get_many([run_id for run_id in scheduled if reported[run_id]])):
            scheduled[task.task_id] += to_seconds_or_zero(task.updated_at) - to_seconds_or_zero(task.finished_at)
        if reported[SCHEDULE]:
            # Runs that no scheduler had created in time are reported together, as the schedule.
            scheduled = {run_id: seconds for run_id, seconds in scheduled.items() if reported[run_id]}
        yield from wrong_reports(overdue | scheduled, reported)

    def _submit(self, number: int) -> None:
        late_after = MUCH_LATER if number % 3 == 2 else SOON
        fields = {"lateAfter": late_after, "notify": self._notify}
        content = self._journal.task(number % 7 * 0.3)
        if number % 4 == 3:
            tasks = {"a": {"content": content}, "b": {"content": self._journal.task(0), "needs": ["a"]}}
            run_id = f"late-{number}"
            answered(lambda: self._client.submit_workflow(tasks, run_id, notify=self._notify, late_after=late_after))
            self._runs[run_id] = (late_after, [f"{run_id}.{name}" for name in tasks])
            return
        labels = {"labels": {"machine": "none"}} if number % 8 == 0 else {}
        if labels:
            self._cancel_unplaceable()
        run_id = self._load.submit(f"late-{number}", content, fields | labels)
        self._runs[run_id] = (late_after, [run_id])
        self._unplaceable += [run_id] if labels else []

    def _cancel_unplaceable(self) -> None:
        while self._unplaceable:
            answered(partial(self._client.cancel, [self._unplaceable.pop()]))

    def _overdue(self, late_after: float, task_ids: list[str], end: str = "finished_at") -> float:
        """Return how many seconds too late a run has ended; negative if it was in time."""
        tasks = [task for task in self._store.get_many(task_ids) if task]
        ended, due = (
            max(to_seconds_or_zero(getattr(task, end)) for task in tasks),
            min(to_seconds_or_zero(task.created_at) for task in tasks),
        )
        return round(ended - due - late_after, 3)

    def _reported(self) -> Counter[str]:
        """Count the messages for each run. A message that is sent again keeps its id."""
        messages = {headers["webhook-id"]: json.loads(body) for headers, body in list(self._receiver.got)}
        late = [one for one in messages.values() if one["type"].endswith(".late")]
        return Counter(one["data"][f"{one['type'].partition('.')[0]}Id"] for one in late)

    def _wait_for(self, run_ids: set[str], unless: str = "") -> None:
        with suppress(WaitTimeout):
            until(lambda: run_ids <= (seen := self._reported()).keys() or unless in seen, DELIVERED_WITHIN, every=0.2)


def wrong_reports(overdue: Mapping[str, float], reported: Counter[str]) -> Iterator[str]:
    """Compare by how many seconds each run has ended too late with how often it was reported."""
    for run_id, seconds in overdue.items():
        if abs(seconds) > 0.0005 and reported[run_id] != (seconds > 0):
            how = f"{abs(seconds):.3f} s {'too late' if seconds > 0 else 'before its time'}"
            yield f"{run_id} ended {how}, and was reported as late {reported[run_id]} times"
