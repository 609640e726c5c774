"""Reads from Redis which runs the jobs have. All functions raise Unavailable, and write nothing."""

import json
from typing import Any

from common.features.stage5.teams.indexes import RunScope
from common.redis_client.connect import redis_errors
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import RunRef


def read_json(store: TaskStore, script: str, *args: str | int) -> Any:
    """Run a script of this folder, and decode its answer."""
    scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)
    return json.loads(scripts.call(script, "", [], args))


def projects_argument(scope: RunScope | None) -> str:
    """Return a scope as the scripts of this folder take it."""
    return " ".join(scope.since) if scope else "*"


def dated_ids(store: TaskStore) -> set[str]:
    """Return the ids of the jobs, and of the schedules without a job, whose days count."""
    with redis_errors():
        return set(map(str, store.redis.hkeys(store.keys.namespace + "works:dated")))


def numbered_run(store: TaskStore, job_id: str, number: int) -> RunRef | None:
    """Return the run that has this number in the job's index."""
    with redis_errors():
        members = store.redis.zrangebyscore(JobKeys(store.keys).numbers(job_id), number, number)
    return RunRef.parse(str(members[0])) if members else None


def all_job_ids(store: TaskStore) -> set[str]:
    """Return the ids of the stored jobs, and of the deleted ones whose runs are still listed."""
    keys = JobKeys(store.keys)
    with redis_errors(), store.redis.pipeline(transaction=True) as pipe:
        pipe.smembers(keys.all)
        pipe.hkeys(keys.deleted)
        stored, deleted = pipe.execute()
    return {*stored, *deleted}
