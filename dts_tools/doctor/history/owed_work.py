"""Checks that the work of each failed scheduled run is done, open or closed: I52.

It starts from the runs in Redis, and reads the records of work itself, so that a mistake in their reader can't hide.
"""

import re
from collections.abc import Iterator, Mapping

from redis import Redis

from common.domain.status import Status
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.transports.redis.client import redis_errors
from dts_tools.doctor.history.invariants import I52, Violation
from dts_tools.doctor.history.reader import BATCH, TaskRecordsReader
from dts_tools.doctor.scanning import scan_members

MOST_SETTLED = 400
"""With so many records of done and closed work, a job forgets the oldest (work_records.lua)."""
_FIELDS = ("job", "work", "jobStartedBy", "jobParams", "createdAt", "parent", "cancelled")
_DATE = re.compile(r"\d{4}-\d\d-\d\d")


def check_owed_work(redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each failed run of a job whose work is forgotten. Raises Unavailable."""
    reader = TaskRecordsReader(redis, keys)
    store = TaskStore(redis, keys)
    for name in _runs_with_failures(redis, keys, reader):
        run = dict(zip(_FIELDS, reader.fields(name, *_FIELDS), strict=True))
        # A run that ended under an earlier release has no `work`.
        if not run["work"] or run["parent"] or run["cancelled"] or not run["jobStartedBy"].startswith("schedule:"):
            continue
        run_id = name.partition(":")[2]
        if store.run_states([run_id])[run_id].status is Status.FAILED and _is_forgotten(redis, keys, name, run):
            seen = f"a schedule caused this failed run of {run['job']}, but its work is not done, open or closed"
            yield Violation(I52, run_id, seen, (f"hash: work {run['work']}",))


def _runs_with_failures(redis: Redis, keys: Keys, reader: TaskRecordsReader) -> list[str]:
    names = set()
    for task_ids in scan_members(redis, keys.index(Status.FAILED), BATCH):
        for task_id, task in zip(task_ids, reader.task_fields(task_ids, ("job", "workflow")), strict=True):
            if task["job"]:
                names.add(f"workflow:{task['workflow']}" if task["workflow"] else f"task:{task_id}")
    return sorted(names)


def _is_forgotten(redis: Redis, keys: Keys, name: str, run: Mapping[str, str]) -> bool:
    key = f"{keys.namespace}work:{run['job']}"
    with redis_errors(), redis.pipeline(transaction=True) as pipe:
        pipe.hmget(key, [f"{kind}:{run['work']}" for kind in ("open", "undone", "done", "closed")] + ["rules:job"])
        pipe.hexists(key, "dropped")
        pipe.zcard(f"{key}:settled")
        pipe.zscore(f"{keys.namespace}works:unfinished", f"{run['job']} {run['work']} {name}")
        pipe.hget(f"{keys.namespace}job:{run['job']}", "createdAt")
        records, has_dropped, settled, unrecorded, job_created = pipe.execute()
    was_removed = not job_created or job_created > run["createdAt"]
    if was_removed or has_dropped or settled >= MOST_SETTLED or unrecorded is not None:
        return False
    is_open, undone, done, closed, rules = (json_object(text or "") for text in records)
    # A restore can make the work of a failed run unknown.
    if is_open or undone.get("reason") == "unknown" or closed.get("at", "") >= run["createdAt"]:
        return False
    each_counts = rules.get("repair") == "all" or run["work"].startswith("d")
    if done.get("otherWork") or not each_counts:
        return bool(done.get("began", "") < run["createdAt"])
    with redis_errors():
        params = done and redis.hget(f"{keys.namespace}{done.get('run')}", "jobParams")
    failed = json_object(run["jobParams"])
    other = json_object(str(params or ""))
    # A later revision may have more or fewer parameters.
    return not done or any(day != other.get(param, day) for param, day in failed.items() if _DATE.fullmatch(str(day)))
