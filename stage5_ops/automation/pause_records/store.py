"""PauseStore: pauses in Redis. scripts/pauses.lua enforces them."""

import json
import secrets
from collections.abc import Sequence

from common.domain.errors import InvalidJob
from common.domain.status import Answer
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.names import Names
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.phrases import phrase
from common.text.timestamps import from_ms, to_ms
from stage5_ops.automation.pause_records.documents import Pause
from stage5_ops.automation.pause_records.texts import no_such_job
from stage5_ops.base.store.pauses import SCHEDULE_PREFIX, schedule_member
from stage5_ops.base.store.schedules import PAUSE_FIELDS, has_own_pause, read_schedules

MOST_PAUSES = 20
"""How many active and planned pauses a job can have."""


class PauseStore:
    """Reads only the jobs in `scope`, which is None for all projects. Thread-safe; raises the errors of TaskStore."""

    def __init__(self, store: TaskStore, scope: frozenset[str] | None = None) -> None:
        self._store = store
        self._scope = scope
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def pauses(self, job_id: str = "") -> list[Pause]:
        """Return the active and planned pauses of all, or of the job and the schedule with an id, sorted by start."""
        names = Names(self._store, self._scope)
        found = []
        for record, active, members in self._scripts.call("list_pauses", "", [], [job_id]):
            pause = _document(record, members, active=bool(active))
            pause["jobs"] = names.among(pause["jobs"])
            pause["schedules"] = names.among(pause["schedules"])
            visible = [*pause["jobs"], *pause["schedules"]]
            if visible and job_id in ("", *visible):
                found.append(pause)
        return sorted(found, key=lambda pause: (pause["startsAt"], pause["pauseId"]))

    def paused_jobs(self) -> dict[str, Pause]:
        """Return the jobs that are paused now, each with its active pause that ends last."""
        return {job_id: pause for pause in _active_by_end(self.pauses()) for job_id in pause["jobs"]}

    def paused_schedules(self, schedule_id: str = "") -> list[str]:
        """Return the schedules that have a pause of their own now, sorted. With an id, it checks only that one."""
        names = Names(self._store, self._scope)
        ids = names.among([schedule_id]) if schedule_id else names.listed(self._store.keys.schedules, "zset")
        schedules = read_schedules(self._store, ids, StoredSchedule.schedule_id, *PAUSE_FIELDS, strict=False)
        now = self._store.now()
        return sorted(schedule.schedule_id for schedule in schedules if has_own_pause(schedule, now))

    def active(self, job_id: str) -> Pause | None:
        """Return the job's active pause that ends last, if it is paused."""
        # Each start of a run asks, and most servers have no pause.
        with redis_errors():
            if not self._store.redis.exists(f"{self._store.keys.namespace}pauses:all"):
                return None
        of_job = [pause for pause in self.pauses(job_id) if pause["jobs"]]
        return next(reversed(_active_by_end(of_job)), None)

    def stopped_times(self, job_id: str, schedule_id: str, times: Sequence[int]) -> set[int]:
        """Return those scheduled times whose runs a pause would leave out now."""
        args = [job_id, schedule_id, json.dumps(times)]
        return set(self._scripts.call("stopped_times", "", [], args)) if times else set()

    def put(self, jobs: Sequence[str], reason: str, by: str, starts_at: str | None, ends_at: str | None) -> Pause:
        """Store a new pause. One of `jobs` can be a `schedule_member`. Raises InvalidJob."""
        times = [str(to_ms(time)) if time else "" for time in (starts_at, ends_at)]
        args = [secrets.token_hex(5), reason, json.dumps(jobs), *times, str(MOST_PAUSES)]
        answer, text = self._scripts.call("put_pause", by, [], args)
        if answer == Answer.NOT_FOUND:
            raise InvalidJob(no_such_job(text))
        if answer == Answer.FULL:
            raise InvalidJob(phrase("pauses.full", "{} has {} pauses already; end one first", text, MOST_PAUSES))
        return _document(text, jobs, active=json.loads(text)["period"]["at_once"])

    def resume(self, pause_id: str, jobs: Sequence[str], by: str) -> list[str]:
        """End a pause for these jobs. Returns those that were in it."""
        return list(self._scripts.call("resume_jobs", by, [], [pause_id, json.dumps(jobs)]))


def owner_of(schedule: StoredSchedule) -> str:
    """Return the name under which a schedule is paused: that of its job, or else its own."""
    return json_object(schedule.spec_json).get("job") or schedule.schedule_id


def members_of(pause: Pause) -> list[str]:
    """Return the names under which a pause has its jobs and schedules."""
    return [*pause["jobs"], *map(schedule_member, pause["schedules"])]


def _active_by_end(pauses: Sequence[Pause]) -> list[Pause]:
    active = [pause for pause in pauses if pause["state"] == "active"]
    return sorted(active, key=lambda pause: (pause["endsAt"] is None, pause["endsAt"] or ""))


def _document(text: str, members: Sequence[str], *, active: bool) -> Pause:
    record = json.loads(text)
    period = record["period"]
    return Pause(
        pauseId=period["id"],
        state="active" if active else "planned",
        jobs=sorted(name for name in members if not name.startswith(SCHEDULE_PREFIX)),
        schedules=sorted(name.removeprefix(SCHEDULE_PREFIX) for name in members if name.startswith(SCHEDULE_PREFIX)),
        reason=record["reason"],
        createdBy=record["by"],
        createdAt=record["at"],
        startsAt=from_ms(period["starts"]),
        endsAt=from_ms(period["ends"]) if "ends" in period else None,
    )
