"""Checks that the work of a follower is not done over a newer input: I59.

It pairs the records by their periods and values. So it leaves out a follower that is some days ahead of its leader, or
that counts the hours of a day in another time zone.
"""

from collections import defaultdict
from collections.abc import Iterator

from redis import Redis

from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from dts_tools.doctor.history.invariants import I59, Violation
from dts_tools.doctor.history.work.stored_work import Record, StoredWork, read_work


def check_inputs(work: StoredWork, redis: Redis, keys: Keys) -> Iterator[Violation]:
    """Raises Unavailable."""
    inputs = work.rule.get("inputs")
    if not (inputs and work.rule["days"]) or inputs["offset"]:
        return
    done = defaultdict(list)
    for record in work.records.values():
        if record.get("state") == "done":
            done[record.get("period")].append(record)
    for job_id in inputs["jobs"]:
        for made in _known_successes(work, redis, keys, job_id):
            for record in done[_covering_period(work, made)]:
                if made["made"] > record.get("usedInputs", 0) and _has_same_values(work, record, made):
                    seen = f"{work.job_id} {record['period']} is done, but {job_id} has done {made['period']} since"
                    yield Violation(I59, "", seen, (f"record {record['id']}: done at {record['decidedAt']}",))


def _known_successes(work: StoredWork, redis: Redis, keys: Keys, job_id: str) -> Iterator[Record]:
    """Yield the records of a leader with a success under the follower's present rule, once that was passed on."""
    leader = read_work(redis, keys, job_id)
    with redis_errors():
        on_their_way = set(redis.hkeys(f"{keys.namespace}work:{job_id}:changed"))
    has_other_zone = work.rule["timezone"] or job_id != work.rule["inputs"]["jobs"][0]
    if leader.rule.get("period_type") == "hour" and work.rule["period_type"] != "hour" and has_other_zone:
        return
    for work_id, record in leader.records.items():
        is_new = record.get("state") == "done" and to_seconds_or_zero(record["decidedAt"]) > work.since
        if is_new and "made" in record and "period" in record and work_id not in on_their_way:
            yield record


def _covering_period(work: StoredWork, of_leader: Record) -> str:
    periods = {"hour": of_leader["period"], "date": of_leader["day"], "month": of_leader["day"][:7]}
    return str(periods[work.rule["period_type"]])


def _has_same_values(work: StoredWork, record: Record, of_leader: Record) -> bool:
    """Return whether it has the values that `after` gives it, and no others that a person has chosen."""
    own = json_object(record.get("params", "{}"))
    theirs = json_object(of_leader.get("params", "{}"))
    given = work.rule["leader"]["params"]
    for name in work.rule["keys"]:
        value = given.get(name, work.rule["defaults"].get(name))
        if own.get(name) != (theirs.get(value.get("from", "")) if isinstance(value, dict) else value):
            return False
    return {*record.get("chosen", "").split()} <= {*work.rule["keys"], *work.rule["days"]}
