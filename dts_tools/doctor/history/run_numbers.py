"""Checks the numbers of the runs that Redis has: I37."""

from collections.abc import Iterator

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from dts_tools.doctor.history.invariants import I37, Violation
from dts_tools.doctor.history.reader import BATCH
from dts_tools.doctor.scanning import scan_members


def check_run_numbers(redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Yield each run whose number another one has, or will get. Raises Unavailable."""
    with redis_errors():
        job_ids = sorted(map(str, redis.smembers(f"{keys.namespace}jobs:all")))
    for job_id in job_ids:
        owners: dict[str, str] = {}
        for runs in scan_members(redis, f"{keys.namespace}job:{job_id}:runs", BATCH):
            with redis_errors(), redis.pipeline(transaction=False) as pipe:
                for run in runs:
                    pipe.hget(keys.namespace + run, "jobNumber")
                pipe.hget(f"{keys.namespace}jobs:numbers", job_id)
                *numbers, last = map(str, pipe.execute(raise_on_error=False))
            counted = int(last) if last.isdecimal() else 0
            for run, number in zip(runs, numbers, strict=True):
                if not number.isdecimal():
                    continue
                run_id, name = run.partition(":")[2], f"{job_id}#{number}"
                if owners.setdefault(number, run_id) != run_id:
                    yield Violation(I37, run_id, f"{name} is also the number of {owners[number]}")
                elif int(number) > counted:
                    yield Violation(I37, run_id, f"it is {name}, but the job has counted only to {counted}")
