"""Every verb, in every state and for every caller: the answer, and the changes in the store.

In the table, a row is a verb and a caller, and a column is the state of the task. REQUEUED is PENDING after a run.
STATE and ATTEMPT stand for STALE_STATE and STALE_ATTEMPT. The callers:

    right     with the task's attempt, the agent's live boot and the newest epoch
    attempt   with another attempt
    boot      with an earlier boot of the agent
    newer     with the agent's next boot, which holds its lease now
    agent     with another live agent
    epoch     as the leader of an older term
    own       the agent itself, without an epoch
    lease     right, but the agent's lease has expired
    alive     about a lost agent that still holds its lease
    seen      with an outdated status of the task
    drained   for a drained agent
    resting   for an agent in quarantine
    full      for an agent that holds as many tasks as it may
    body      with another body
    early     before the task's latest start time; `right` is after it
    repeat    right, for the second time; the answer is the second one

The changes in the store are checked for each cell. A refusal and SAME must change nothing.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace
from typing import Any

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.ids import IdGenerator
from common.domain.result import success
from common.domain.status import Answer, Status, Verb, is_legal_transition
from common.domain.task import Submission, Task, TaskSpec
from common.store.assign import Assignment
from common.store.keys import Keys
from common.store.leases import Leases
from common.store.tasks import TaskStore
from tests.support.servers import USUAL
from tests.support.store_invariants import assert_consistent, difference, snapshot
from tests.support.task_driver import AGENT, BOOT, EPOCH, TaskDriver

TABLE = """
verb        asker    absent     PENDING    REQUEUED   SCHEDULED  DISPATCHED RUNNING    SUCCESS    FAILED     CANCELLED

submit      right    OK         SAME       SAME       SAME       SAME       SAME       SAME       SAME       SAME
submit      repeat   SAME       SAME       SAME       SAME       SAME       SAME       SAME       SAME       SAME
submit      body     OK         CONFLICT   CONFLICT   CONFLICT   CONFLICT   CONFLICT   CONFLICT   CONFLICT   CONFLICT

claim       right    nothing    OK         OK         nothing    nothing    nothing    nothing    nothing    nothing
claim       repeat   nothing    nothing    nothing    nothing    nothing    nothing    nothing    nothing    nothing
claim       boot     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED
claim       lease    FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED
claim       newer    nothing    OK         OK         nothing    nothing    nothing    nothing    nothing    nothing

assign      right    NOT_FOUND  OK         OK         SAME       STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      repeat   NOT_FOUND  SAME       SAME       SAME       STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      boot     NOT_FOUND  FENCED     FENCED     STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      newer    NOT_FOUND  OK         OK         STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      agent    NOT_FOUND  OK         OK         STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      drained  NOT_FOUND  SHUT       SHUT       SAME       STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      resting  NOT_FOUND  SHUT       SHUT       SAME       STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      full     NOT_FOUND  FULL       FULL       SAME       STATE      STATE      TERMINAL   TERMINAL   TERMINAL
assign      epoch    FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED
assign      lease    NOT_FOUND  FENCED     FENCED     SAME       STATE      STATE      TERMINAL   TERMINAL   TERMINAL

dispatched  right    NOT_FOUND  STATE      STATE      OK         SAME       STATE      TERMINAL   TERMINAL   TERMINAL
dispatched  repeat   NOT_FOUND  STATE      STATE      SAME       SAME       STATE      TERMINAL   TERMINAL   TERMINAL
dispatched  attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    TERMINAL   TERMINAL   TERMINAL
dispatched  epoch    FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED

start       right    NOT_FOUND  FENCED     STATE      OK         OK         SAME       TERMINAL   TERMINAL   TERMINAL
start       repeat   NOT_FOUND  FENCED     STATE      SAME       SAME       SAME       TERMINAL   TERMINAL   TERMINAL
start       attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    TERMINAL   TERMINAL   TERMINAL
start       boot     NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
start       newer    NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
start       agent    NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
start       lease    NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL

report      right    NOT_FOUND  FENCED     STATE      STATE      STATE      OK         SAME       SAME       TERMINAL
report      repeat   NOT_FOUND  FENCED     STATE      STATE      STATE      SAME       SAME       SAME       TERMINAL
report      attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    TERMINAL   TERMINAL   TERMINAL
report      boot     NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
report      agent    NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
report      lease    NOT_FOUND  FENCED     STATE      STATE      STATE      OK         SAME       SAME       TERMINAL

lost        right    NOT_FOUND  SAME       SAME       OK         OK         OK         TERMINAL   TERMINAL   TERMINAL
lost        repeat   NOT_FOUND  SAME       SAME       SAME       SAME       SAME       TERMINAL   TERMINAL   TERMINAL
lost        alive    NOT_FOUND  SAME       SAME       STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL
lost        newer    NOT_FOUND  SAME       SAME       OK         OK         OK         TERMINAL   TERMINAL   TERMINAL
lost        attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    TERMINAL   TERMINAL   TERMINAL
lost        boot     NOT_FOUND  SAME       SAME       STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL
lost        epoch    FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED
lost        seen     NOT_FOUND  SAME       SAME       STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL

stuck       right    NOT_FOUND  SAME       SAME       OK         OK         OK         TERMINAL   TERMINAL   TERMINAL
stuck       lease    NOT_FOUND  SAME       SAME       OK         OK         OK         TERMINAL   TERMINAL   TERMINAL
stuck       repeat   NOT_FOUND  SAME       SAME       SAME       SAME       SAME       TERMINAL   TERMINAL   TERMINAL
stuck       attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    TERMINAL   TERMINAL   TERMINAL
stuck       boot     NOT_FOUND  SAME       SAME       STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL
stuck       own      NOT_FOUND  SAME       SAME       OK         OK         OK         TERMINAL   TERMINAL   TERMINAL
stuck       epoch    FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED
stuck       seen     NOT_FOUND  SAME       SAME       STATE      STATE      STATE      TERMINAL   TERMINAL   TERMINAL

cancel      right    NOT_FOUND  OK         OK         OK         OK         REQUESTED  TERMINAL   TERMINAL   SAME
cancel      lease    NOT_FOUND  OK         OK         OK         OK         REQUESTED  TERMINAL   TERMINAL   SAME
cancel      repeat   NOT_FOUND  SAME       SAME       SAME       SAME       SAME       TERMINAL   TERMINAL   SAME

retry       right    NOT_FOUND  STATE      STATE      STATE      STATE      STATE      TERMINAL   OK         OK
retry       repeat   NOT_FOUND  STATE      STATE      STATE      STATE      STATE      TERMINAL   SAME       SAME

expire      early    nothing    nothing    nothing    nothing    nothing    nothing    nothing    nothing    nothing
expire      right    nothing    OK         nothing    nothing    nothing    nothing    nothing    nothing    nothing

log         right    NOT_FOUND  FENCED     OK         OK         OK         OK         OK         OK         OK
log         repeat   NOT_FOUND  FENCED     OK         OK         OK         OK         OK         OK         OK
log         attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT
log         boot     NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED
log         agent    NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED     FENCED
log         lease    NOT_FOUND  FENCED     OK         OK         OK         OK         OK         OK         OK

begun       right    NOT_FOUND  FENCED     STATE      OK         OK         SAME       TERMINAL   TERMINAL   TERMINAL
begun       repeat   NOT_FOUND  FENCED     STATE      SAME       SAME       SAME       TERMINAL   TERMINAL   TERMINAL
begun       attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    TERMINAL   TERMINAL   TERMINAL
begun       boot     NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
begun       agent    NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
begun       lease    NOT_FOUND  FENCED     STATE      OK         OK         SAME       TERMINAL   TERMINAL   TERMINAL

ungated     right    NOT_FOUND  FENCED     STATE      OK         OK         OK         SAME       SAME       TERMINAL
ungated     repeat   NOT_FOUND  FENCED     STATE      SAME       SAME       SAME       SAME       SAME       TERMINAL
ungated     attempt  NOT_FOUND  ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    ATTEMPT    TERMINAL   TERMINAL   TERMINAL
ungated     boot     NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
ungated     agent    NOT_FOUND  FENCED     FENCED     FENCED     FENCED     FENCED     TERMINAL   TERMINAL   TERMINAL
ungated     lease    NOT_FOUND  FENCED     STATE      OK         OK         OK         SAME       SAME       TERMINAL
"""

ASKERS = {
    "submit": {"right", "repeat", "body"},
    "claim": {"right", "repeat", "boot", "newer", "lease"},
    "assign": {"right", "repeat", "boot", "newer", "agent", "drained", "resting", "full", "epoch", "lease"},
    "dispatched": {"right", "repeat", "attempt", "epoch"},
    "start": {"right", "repeat", "attempt", "boot", "newer", "agent", "lease"},
    "report": {"right", "repeat", "attempt", "boot", "agent", "lease"},
    "lost": {"right", "repeat", "attempt", "boot", "epoch", "seen", "newer", "alive"},
    "stuck": {"right", "repeat", "attempt", "boot", "own", "epoch", "seen", "lease"},
    "cancel": {"right", "repeat", "lease"},
    "retry": {"right", "repeat"},
    "expire": {"right", "early"},
    "log": {"right", "repeat", "attempt", "boot", "agent", "lease"},
    "begun": {"right", "repeat", "attempt", "boot", "agent", "lease"},
    "ungated": {"right", "repeat", "attempt", "boot", "agent", "lease"},
}
"""Callers that differ from the right one by an argument of the verb."""
IDS = IdGenerator(SystemClock())
ALSO = {"lost": Verb.REQUEUE, "stuck": Verb.REQUEUE, "begun": Verb.START, "ungated": Verb.REPORT}
VERBS = {verb: ALSO.get(verb, verb) for verb in ASKERS}
STATES = ["absent", "PENDING", "REQUEUED", *list(Status)[1:]]
SHORT = {"STATE": "STALE_STATE", "ATTEMPT": "STALE_ATTEMPT"}


@dataclass(frozen=True)
class Cell:
    verb: str
    asker: str
    state: str
    expected: str

    @property
    def status(self) -> Status | None:
        """The status in the task's hash."""
        names: dict[str, Status | None] = {"absent": None, "REQUEUED": Status.PENDING}
        return names[self.state] if self.state in names else Status(self.state)


def cells() -> list[Cell]:
    _, *rows = (line.split() for line in TABLE.splitlines() if line.strip())
    return [
        Cell(verb, asker, state, SHORT.get(answer, answer))
        for verb, asker, *answers in rows
        for state, answer in zip(STATES, answers, strict=True)
    ]


def test_the_table_has_every_verb_and_caller() -> None:
    rows = {(cell.verb, cell.asker) for cell in cells()}
    assert rows == {(verb, asker) for verb, askers in ASKERS.items() for asker in askers}
    elsewhere = {Verb.JUDGE, Verb.ASK, Verb.APPROVE, Verb.REJECT, Verb.RESOLVE}
    assert set(VERBS.values()) - {"claim", "log"} == set(Verb) - elsewhere
    assert TABLE.split()[2:11] == STATES


@pytest.mark.parametrize(
    ("asked", "redis_at"),
    [
        *((f"{verb} {asker}", USUAL) for verb in ASKERS for asker in sorted(ASKERS[verb])),
        # fakeredis runs the same scripts. It has to show only that each works there, in each state.
        *(pytest.param(f"{verb} right", "fake", marks=pytest.mark.long) for verb in ASKERS),
    ],
    indirect=["redis_at"],
)
def test_a_verb_answers_and_changes_as_the_table_says(asked: str, redis: Redis, keys: Keys) -> None:
    for cell in cells():
        if f"{cell.verb} {cell.asker}" == asked:
            redis.flushdb()
            store = TaskStore(redis, keys)
            judge(cell, redis, store, TaskDriver(store, Leases(redis, keys)))


def judge(cell: Cell, redis: Redis, store: TaskStore, driver: TaskDriver) -> None:
    """Make the call of a cell, and compare its effects."""
    bystander = driver.running(task_id="bystander")
    task = task_in(cell.state, driver)
    # The leader of another task has set the epoch, so that an older one can be recognised.
    assert redis.get(store.keys.epoch) == str(EPOCH)
    ask = ASK[cell.verb]
    prepare(cell, store, driver)
    if cell.asker == "repeat":
        ask(store, task, "right")
    before, entries = snapshot(redis), store.history("subject")

    answer = ask(store, task, cell.asker)

    assert answer == cell.expected, cell
    changed = difference(before, snapshot(redis))
    if cell.verb == "expire":
        # Entries that say which task to check, and when.
        changed -= {store.keys.expiring}
    new = store.history("subject")[len(entries) :]
    assert store.history("subject")[: len(entries)] == entries
    assert store.keys.task(bystander) not in changed
    if answer == "OK" and cell.verb == "log":
        assert (changed, new) == (set() if cell.asker == "repeat" else {store.keys.log("subject", 1)}, [])
    elif answer in ("OK", "REQUESTED"):
        assert_one_step(cell, new, driver.task("subject").status)
    else:
        assert changed == set(), cell
    assert_consistent(redis, store.keys)


def prepare(cell: Cell, store: TaskStore, driver: TaskDriver) -> None:
    """Create the condition that distinguishes the caller."""
    if cell.asker in ("lease", "newer") or (cell.verb == "lost" and cell.asker != "alive"):
        driver.leases.release(AGENT, BOOT)
    if cell.verb == "expire":
        redis = store._redis
        redis.zadd(store.keys.expiring, {"subject": 1})
        if cell.status:
            at = "1970-01-01T00:00:00.001Z" if cell.asker == "right" else "2100-01-01T00:00:00.000Z"
            redis.hset(store.keys.task("subject"), "expiresAt", at)
    if cell.asker == "newer":
        assert driver.leases.take(AGENT, NEWER, 60, {})
    if cell.asker == "agent":
        assert driver.leases.take(OTHER, OTHER_BOOT, 60, {})
    if cell.asker == "drained":
        assert store.drain(AGENT, "tester") is Answer.OK
    if cell.asker == "resting":
        assert store.quarantine(AGENT, 60, "tester") is Answer.OK


def assert_one_step(cell: Cell, new: list[dict[str, Any]], reached: Status) -> None:
    steps = [(entry["verb"], entry["from"], entry["to"]) for entry in new]
    status = cell.status
    if cell.verb in ("start", "begun", "ungated") and status is Status.SCHEDULED:
        assert steps.pop(0) == ("dispatched", "SCHEDULED", "DISPATCHED")
        status = Status.DISPATCHED
    if cell.verb == "claim":
        assert steps == [("assign", "PENDING", "SCHEDULED"), ("start", "SCHEDULED", "RUNNING")]
    elif cell.verb == "ungated" and cell.status is not Status.RUNNING:
        assert steps == [("start", status, "RUNNING"), ("report", "RUNNING", "SUCCESS")]
    elif cell.expected == "REQUESTED":
        assert steps == [("cancel", "RUNNING", "RUNNING")]
    else:
        ((verb, before, after),) = steps
        assert (verb, before or None, after) == (VERBS[cell.verb], status, reached)
        assert is_legal_transition(Verb(verb), cell.status, reached)


def task_in(state: str, driver: TaskDriver) -> Task:
    if state == "absent":
        return ABSENT
    if state != "REQUEUED":
        return driver.task(driver.reach(Status(state), task_id="subject"))
    task = driver.task(driver.running(task_id="subject"))
    assert driver.store.requeue([task], "STUCK", "leader", EPOCH) == [(Answer.OK, Status.PENDING)]
    return driver.task("subject")


NEWER = "boot-2"
OTHER, OTHER_BOOT = "agent-2", BOOT  # so that only its name is different
ABSENT = Task("subject", TaskSpec(content="true"), Status.RUNNING, attempt=1, agent=AGENT, boot=BOOT)


def submit(store: TaskStore, task: Task, asker: str) -> str:
    content = "false" if asker == "body" else "true"
    return store.submit([Submission.of(task_id=task.task_id, content=content)], "tester", IDS)[0].answer


def claim(store: TaskStore, task: Task, asker: str) -> str:
    granted = store.claim(*_place(asker), 10)
    if granted is None:
        return "FENCED"
    assert [granted_task.task_id for granted_task in granted] in ([], [task.task_id])
    return "OK" if granted else "nothing"


def assign(store: TaskStore, task: Task, asker: str) -> str:
    # The other task runs on the agent.
    limit = 1 if asker == "full" else 10
    return store.assign([Assignment(task.task_id, *_place(asker), limit)], "leader", _epoch(asker))[0][0]


def dispatched(store: TaskStore, task: Task, asker: str) -> str:
    return store.mark_dispatched([_attempt(task, asker)], "leader", _epoch(asker))[0]


def start(store: TaskStore, task: Task, asker: str) -> str:
    answer, granted = store.start([_attempt(task, asker)], *_place(asker))[0]
    assert bool(granted) == answer.done
    assert granted is None or granted == store.get(task.task_id)
    return answer


def report(store: TaskStore, task: Task, asker: str) -> str:
    task = _as_asked(task, asker)
    return store.report([FinishedAttempt(task, success("hi", 2), LogChunk(task, 0, "hi"))], AGENT)[0][0]


def requeue(reason: str) -> Callable[[TaskStore, Task, str], str]:
    def ask(store: TaskStore, task: Task, asker: str) -> str:
        # The leader does not know the newer boot. It names the one that it saw.
        task = _as_asked(task, "right" if asker == "newer" else asker)
        if asker == "seen":
            other = Status.SCHEDULED if task.status is not Status.SCHEDULED else Status.DISPATCHED
            task = replace(task, status=other)
        return store.requeue([task], reason, "leader", _epoch(asker))[0][0]

    return ask


def cancel(store: TaskStore, task: Task, _: str) -> str:
    return store.cancel([task.task_id], "tester")[0]


def retry(store: TaskStore, task: Task, _: str) -> str:
    return store.retry([task.task_id], "tester")[0]


def expire(store: TaskStore, _: Task, __: str) -> str:
    ended, looked = store.expire("tester")
    assert looked == 1
    return "OK" if ended else "nothing"


def log(store: TaskStore, task: Task, asker: str) -> str:
    return store.log([LogChunk(_as_asked(task, asker), 0, "hello\n")], AGENT)[0]


def begun(store: TaskStore, task: Task, asker: str) -> str:
    return store.mark_running([(_as_asked(task, asker), 1.5)], "manager")[0]


def ungated(store: TaskStore, task: Task, asker: str) -> str:
    task = _as_asked(task, asker)
    end = FinishedAttempt(task, success("hi", 2), LogChunk(task, 0, "hi"), seconds=1.5)
    return store.report([end], "manager", start_is_unrecorded=True)[0][0]


ASK: dict[str, Callable[[TaskStore, Task, str], str]] = {
    "submit": submit,
    "claim": claim,
    "assign": assign,
    "dispatched": dispatched,
    "start": start,
    "report": report,
    "lost": requeue("AGENT_LOST"),
    "stuck": requeue("STUCK"),
    "cancel": cancel,
    "retry": retry,
    "expire": expire,
    "log": log,
    "begun": begun,
    "ungated": ungated,
}


def _place(asker: str) -> tuple[str, str]:
    """Return the agent and boot that the caller names."""
    places = {"boot": (AGENT, "boot-0"), "newer": (AGENT, NEWER), "agent": (OTHER, OTHER_BOOT)}
    return places.get(asker, (AGENT, BOOT))


def _epoch(asker: str) -> int:
    return {"epoch": EPOCH - 1, "own": 0}.get(asker, EPOCH)


def _attempt(task: Task, asker: str) -> Attempt:
    return Attempt(task.task_id, task.attempt + 1 if asker == "attempt" else task.attempt)


def _as_asked(task: Task, asker: str) -> Task:
    """Return the task as this caller sees it."""
    agent, boot = _place(asker)
    return replace(task, attempt=_attempt(task, asker).attempt, agent=agent, boot=boot)
