"""A schedule that runs each second, while its calendar makes today a holiday and a working day in turn."""

import time
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta

from common.text.timestamps import to_seconds_or_zero
from dts_client import Client, Query
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.support.journal import Journal

CALENDAR, SCHEDULE, CHANGE_INTERVAL = "office", "on-working-days", 4.0
RESUMES_WITHIN = 120.0
Period = tuple[float, float]


class CalendarLoad(BackgroundLoad):
    name, holds = "calendar", "no run was created on a holiday, and runs go on once it is a working day"

    def __init__(self, client: Client, journal: Journal) -> None:
        super().__init__("the calendar", (self._change, CHANGE_INTERVAL))
        self._client, self._journal = client, journal
        self._holiday: tuple[object, float] | None = None
        """While today is a holiday: the calendar's revision, and since when it is confirmed."""
        self._holidays: list[Period] = []

    def start(self) -> None:
        # It begins with a holiday, so that even a short run has one.
        self._change(0)
        times = {"every": "1s", "overlap": "allow", "calendar": CALENDAR}
        answered(lambda: self._client.apply_schedule(SCHEDULE, task={"content": self._journal.task(0)}, **times))
        super().start()

    def stop(self) -> None:
        self.join()
        self._change(1)
        since = time.time()
        with suppress(WaitTimeout):
            until(lambda: max(self._created().values(), default=0) > since, RESUMES_WITHIN, every=0.5)
        if max(self._created().values(), default=0) <= since:
            self.wrong.append("the schedule has not run since the holiday was removed")
        answered(lambda: self._client.pause_schedule(SCHEDULE))

    def task_ids(self) -> list[str]:
        return list(self._created())

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        yield from runs_on_holidays(self._created(), self._holidays)

    def _change(self, number: int) -> None:
        if self._holiday:
            (revision, since), now = self._holiday, time.time()
            # A request without an answer may have arrived late, and have ended the holiday.
            if (answered(lambda: self._client.calendar(CALENDAR)) or {}).get("revision") == revision:
                self._holidays.append((since, now))
        today = datetime.now(UTC).date()
        days = [] if number % 2 else [today + timedelta(days=offset) for offset in (-1, 0, 1)]
        stored = answered(lambda: self._client.put_calendar(CALENDAR, holidays=days, weekend=()))
        self._holiday = (stored["revision"], time.time()) if days else None

    def _created(self) -> dict[str, float]:
        tasks = answered(lambda: list(self._client.tasks(query=Query(tags={"schedule": SCHEDULE}))))
        return {task.task_id: to_seconds_or_zero(task.created_at) for task in tasks}


def runs_on_holidays(created: Mapping[str, float], holidays: Sequence[Period]) -> Iterator[str]:
    """Yield each run that was both due and created during a holiday. One that was due before keeps its turn."""
    for run_id, at in created.items():
        due = to_seconds_or_zero(run_id.rpartition(".")[2])
        if any(since < due and at < end for since, end in holidays):
            yield f"the run {run_id} was created on a holiday"
