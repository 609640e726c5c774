"""Checks that a job with `once` has at most one run for each piece of work: I55.

It compares the parameters of the runs that are still in Redis, and that were created since `once` has its present
names. It does not read the records of work, so that a mistake in those can't hide.
"""

import json
from collections import defaultdict
from collections.abc import Iterator, Sequence

from redis import Redis

from common.domain.status import Status
from common.features.stage5.flows.phases import UNRESOLVED
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from common.transports.redis.client import redis_errors
from dts_tools.doctor.history.invariants import I55, Violation
from dts_tools.doctor.history.reader import TaskRecordsReader

_FIELDS = ("jobParams", "again", "machine", "workflow", "agent", UNRESOLVED, "doneBy")


def check_single_runs(redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each piece of work with several runs that nobody has insisted on. Raises Unavailable."""
    store = TaskStore(redis, keys)
    reader = TaskRecordsReader(redis, keys)
    with redis_errors():
        job_ids = sorted(map(str, redis.smembers(f"{keys.namespace}jobs:all")))
    for job_id in job_ids:
        names, since = _read_once(reader, job_id)
        if not names:
            continue
        with redis_errors():
            members = redis.zrangebyscore(f"{keys.namespace}job:{job_id}:runs", f"({since * 1000:.0f}", "+inf")
        for work, run_ids in _runs_by_work(reader, list(map(str, members)), names).items():
            # Between two reads, one run may have failed and another one may have been retried.
            counted = _not_failed(store, _not_failed(store, run_ids))
            if len(counted) > 1:
                seen = f"{', '.join(counted[:-1])} of the job {job_id} does the same work in spite of `once`: {work}"
                yield Violation(I55, counted[-1], seen)


def _read_once(reader: TaskRecordsReader, job_id: str) -> tuple[list[str], float]:
    """Return the names in a job's `once`, and since when it has them, as far as its revisions are kept."""
    spec, revision, since = reader.fields(f"job:{job_id}", "spec", "revision", "updatedAt")
    names = sorted(json_object(spec).get("once") or ())
    for number in range(int(revision) - 1, 0, -1) if names else ():
        spec, about = reader.fields(f"job:{job_id}:revisions", str(number), f"{number}:about")
        if sorted(json_object(spec).get("once") or ()) != names:
            break
        since = json_object(about).get("updatedAt", since)
    return names, to_seconds_or_zero(since)


def _runs_by_work(reader: TaskRecordsReader, members: Sequence[str], names: Sequence[str]) -> dict[str, list[str]]:
    found = defaultdict(list)
    for member in members:
        run = dict(zip(_FIELDS, reader.fields(member, *_FIELDS), strict=True))
        # A step exists before it may run, also after a retry. It succeeds too if another run has done its work.
        is_idle_step = run["workflow"] and (run[UNRESOLVED] or run["doneBy"] or not run["agent"])
        if run["jobParams"] and not (run["again"] or run["machine"] or is_idle_step):
            params = json.loads(run["jobParams"])
            found[" ".join(f"{name}={params.get(name)}" for name in names)].append(member.partition(":")[2])
    return found


def _not_failed(store: TaskStore, run_ids: Sequence[str]) -> list[str]:
    states = store.run_states(run_ids) if len(run_ids) > 1 else {}
    counted = (Status.PENDING, Status.RUNNING, Status.SUCCESS)
    return [run_id for run_id in run_ids if run_id in states and states[run_id].status in counted]
