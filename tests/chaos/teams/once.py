"""Wages with `once`, which a schedule and two people start at the same time, while a second schedule is paused.

A chaos run is shorter than a day, so the schedules get a new region in each round. That makes new work.
"""

import time
from collections import defaultdict
from collections.abc import Iterable, Iterator, Set
from contextlib import suppress
from datetime import UTC, datetime
from functools import partial
from pathlib import Path
from typing import NamedTuple
from uuid import uuid4

from dts_client import Client
from dts_client.http import Refused
from dts_client.once import ALREADY_DONE
from dts_tools.lab.until import WaitTimeout, until
from tests.chaos.background import BackgroundLoad
from tests.chaos.load import answered
from tests.support.journal import Journal

JOB, ACTIVE, PAUSED = "wages", "wages-active", "wages-paused"
PERIOD, ROUND, START_INTERVAL = 2, 4.0, 2.0
LISTED_WITHIN = 120.0


class Work(NamedTuple):
    day: str
    region: str


class OnceLoad(BackgroundLoad):
    """The command writes its own ledger in `folder`. Its failures go to `receiver_url`, not to the person on call."""

    name, holds = "once", "no work was paid twice, and all that a schedule has passed is paid or listed"

    def __init__(self, admin: Client, operator: Client, journal: Journal, folder: Path, receiver_url: str) -> None:
        starts = [(partial(self._start_by_hand, person), START_INTERVAL) for person in (admin, operator)]
        super().__init__("once", (self._begin_round, ROUND), *starts)
        self._client = admin
        self._journal = journal
        self._receiver_url = receiver_url
        self._ledger = folder / "wages"
        self._regions: dict[str, tuple[str, float]] = {}
        """The region of each schedule, and since when it certainly has it."""
        self._newest = "active-0"
        self._due: set[Work] = set()

    def start(self) -> None:
        self._ledger.touch()
        pay = f'echo "$PARAM_DAY $PARAM_REGION $TASK_ID" >> {self._ledger}'
        task = {"content": self._journal.task(0.2, pay), "onAgentLost": "requeue"}
        params = {"day": {"type": "date", "default": "today"}, "region": {}, "batch": {"default": "all"}}
        task["notify"] = self._receiver_url
        answered(lambda: self._client.put_job(JOB, params=params, once=["day", "region"], task=task))
        self._begin_round(0)
        super().start()

    def stop(self) -> None:
        self.join()
        for schedule_id in (ACTIVE, PAUSED):
            self._note_due(schedule_id)
        answered(lambda: self._client.pause_schedule(ACTIVE))

    def task_ids(self) -> list[str]:
        return [run.run_id for run in answered(lambda: list(self._client.job_runs(JOB)))]

    def problems(self) -> Iterator[str]:
        """Yield what is wrong, when all tasks have ended."""
        yield from self.wrong
        ledger = self._ledger.read_text().splitlines()
        unpaid = self._due - {Work(*line.split()[:2]) for line in ledger}
        with suppress(WaitTimeout):
            until(lambda: unpaid <= self._listed(), LISTED_WITHIN, every=0.5)
        yield from wrong_lines(ledger, self._due, listed=self._listed())

    def _begin_round(self, number: int) -> None:
        self._newest = f"active-{number}"
        for schedule_id, region in ((ACTIVE, self._newest), (PAUSED, f"paused-{number}")):
            self._note_due(schedule_id)
            fields = {"every": f"{PERIOD}s", "overlap": "allow", "paused": schedule_id == PAUSED}
            fields |= {"job": JOB, "params": {"region": region}, "notify": self._receiver_url}
            answered(partial(self._client.apply_schedule, schedule_id, **fields))
            self._regions[schedule_id] = (region, time.time())

    def _note_due(self, schedule_id: str) -> None:
        """Call it before the schedule changes. The seconds next to a change don't count."""
        region, since = self._regions.get(schedule_id, ("", time.time()))
        for second in range(int(since) + 1, int(time.time())):
            if second % PERIOD == 0:
                self._due.add(Work(str(datetime.fromtimestamp(second, UTC).date()), region))

    def _start_by_hand(self, person: Client, number: int) -> None:
        params = {"region": self._newest, "batch": str(number)}
        try:
            answered(partial(person.run_job, JOB, params, request_id=uuid4().hex))
        except Refused as refusal:
            if refusal.code != ALREADY_DONE:
                raise

    def _listed(self) -> set[Work]:
        query = [("job", JOB), ("allReasons", "true"), ("perJob", "1000")]
        rows = answered(lambda: self._client._http.ask("GET", "/api/v1/open-work", query=query))["jobs"]
        return {Work(work["params"]["day"], work["params"]["region"]) for row in rows for work in row["work"]}


def wrong_lines(ledger: Iterable[str], due: Set[Work], *, listed: Set[Work]) -> Iterator[str]:
    """Yield the work that was paid twice, or forgotten."""
    runs: dict[Work, list[str]] = defaultdict(list)
    for line in ledger:
        day, region, run_id = line.split()
        runs[Work(day, region)].append(run_id)
    if not runs:
        yield "nothing was paid"
    for work, run_ids in sorted(runs.items()):
        if len(run_ids) > 1:
            yield f"{work.day} {work.region} was paid by {run_ids}"
    for work in sorted(due - runs.keys() - listed):
        yield f"{work.day} {work.region} was due, but is neither paid nor listed"
