"""Checks that the indexes, queues and lists contain a task as its hash says."""

from collections.abc import Iterator

from common.domain.status import BEFORE_START, IN_PROGRESS, Status
from common.store.keys import Keys
from dts_tools.doctor.rules import CANCELS, DEADLINES, EXPIRY, GHOSTS, HASHES, HOLDINGS, INDEXES, QUEUES, Finding
from dts_tools.doctor.task_data import TaskData


def check_indexes(facts: TaskData, keys: Keys) -> Iterator[Finding]:
    """Yield each difference."""
    if not facts.there:
        if facts.places:
            yield Finding(GHOSTS, facts.task_id, f"is in {_list(facts.places)}, but the task does not exist")
        return
    if facts.type != "hash":
        yield Finding(HASHES, facts.task_id, f"its key holds a {facts.type}, not a hash")
    elif facts.status is None:
        yield Finding(HASHES, facts.task_id, f"its status {facts.fields.status!r} is invalid")
    elif facts.fields.stub:
        if facts.places:
            yield Finding(
                INDEXES, facts.task_id, f"has left for the archive, but is in {_list(facts.places)}; ZREM it there"
            )
    else:
        yield from _in_indexes(facts, facts.status, keys)
        yield from _in_queues(facts, facts.status, keys)
        yield from _with_agent(facts, facts.status, keys)
        yield from _to_be_cancelled(facts, facts.status, keys)
        yield from _to_expire(facts, facts.status, keys)
    if facts.expiring:
        yield Finding(EXPIRY, facts.task_id, f"has a TTL: {_list(facts.expiring)}")


def _in_indexes(facts: TaskData, status: Status, keys: Keys) -> Iterator[Finding]:
    own, indexes = {keys.index(status), keys.all_tasks}, set(keys.indexes)
    if project := facts.indexed_under:
        own |= {keys.of_project(project, index) for index in own}
        indexes |= {keys.of_project(project, index) for index in indexes}
    missing, wrong = own - facts.places, (facts.places & indexes) - own
    if missing:
        yield Finding(INDEXES, facts.task_id, f"{status}, but not in {_list(missing)}")
    elif wrong:
        yield Finding(INDEXES, facts.task_id, f"{status}, but in {_list(wrong)}")


def _in_queues(facts: TaskData, status: Status, keys: Keys) -> Iterator[Finding]:
    queues = {keys.pending, keys.delayed} & facts.places
    is_parked = any(key.startswith(keys.parked("")) for key in facts.places)
    if status is Status.PENDING and not (queues or is_parked):
        yield Finding(QUEUES, facts.task_id, "PENDING, but in no queue")
    elif status is not Status.PENDING and queues:
        yield Finding(QUEUES, facts.task_id, f"{status}, but in {_list(queues)}")
    elif len(queues) > 1:
        yield Finding(QUEUES, facts.task_id, "in both queues")


def _with_agent(facts: TaskData, status: Status, keys: Keys) -> Iterator[Finding]:
    held = keys.in_flight_tasks(facts.fields.agent)
    if (status in IN_PROGRESS) != (held in facts.places):
        where = "but in" if held in facts.places else "but not in"
        yield Finding(HOLDINGS, facts.task_id, f"{status}, {where} {held}")


def _to_be_cancelled(facts: TaskData, status: Status, keys: Keys) -> Iterator[Finding]:
    cancel_requested = facts.fields.cancel_requested == "1"
    if (status is Status.RUNNING and cancel_requested) != (keys.cancelling in facts.places):
        where = "but in" if keys.cancelling in facts.places else "but not in"
        request = "with" if cancel_requested else "without"
        yield Finding(CANCELS, facts.task_id, f"{status}, {request} a cancel request, {where} {keys.cancelling}")


def _to_expire(facts: TaskData, status: Status, keys: Keys) -> Iterator[Finding]:
    awaited = status in BEFORE_START and facts.fields.expires_at and not facts.fields.started_at
    if awaited and keys.expiring not in facts.places:
        expires = f"with the start deadline {facts.fields.expires_at!r:.50}"
        yield Finding(DEADLINES, facts.task_id, f"{status}, {expires}, but not in {keys.expiring}")


def _list(names: frozenset[str] | set[str]) -> str:
    return ", ".join(sorted(names))
