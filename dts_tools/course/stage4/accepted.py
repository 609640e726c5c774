"""4.1: stored, then answered."""

import json
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress

from dts_tools.course.check_run import WITHIN, CheckRun
from dts_tools.course.expectations import Expectation
from dts_tools.course.redis_proxy import Command
from dts_tools.course.stage4.providers import kill_api, start_api, writer
from dts_tools.course.stage4.requests import (
    ANSWERS_WITHIN,
    CREATED,
    Reply,
    get,
    pending,
    post,
    post_until_accepted,
    queued,
)
from dts_tools.course.step import API, SourceRef, Step
from dts_tools.course.student_programs import CheckFailed
from dts_tools.course.tasks import JournaledTask
from dts_tools.lab.fair_clock import poll_until
from dts_tools.lab.until import WaitTimeout, until

SLOW = 2.0
"""How long commands to Redis are held back, in seconds."""
BACK_WITHIN = 10.0
"""The time limit for a reconnect, in seconds. Some Redis clients wait for seconds before they try."""


def check(trial: CheckRun) -> None:
    """Kill the API right after its answer, and take Redis away. Every accepted task has to be in Redis."""
    start_api(trial)
    content = f"echo {trial.word()}"
    reply = post(trial, {"content": content})
    trial.expect("created", reply.is_one_of([201], "taskId"), within=0)
    trial.expect("stored", pending(trial, reply.task_id))
    trial.expect("queued", queued(trial, reply.task_id, content=content))
    trial.expect("typed", queued(trial, reply.task_id, type="SHELL"), within=0)
    _killed(trial, lambda _: True)
    start_api(trial)
    _fresh(trial)
    _killed(trial, lambda command: "queue:tasks" in command)
    start_api(trial)
    _read(trial, reply.task_id)
    _quoted(trial)
    _taken_at_once(trial)
    _redis_away(trial, reply.task_id)


def _fresh(trial: CheckRun) -> None:
    """Expect an id that no earlier task has. A message that comes after the answer is another mistake."""
    content = "echo new"
    reply = post_until_accepted(trial, {"content": content})

    def arrived() -> bool:
        return any(content in str(message) for message in trial.redis.lrange("queue:tasks", 0, -1))

    poll_until(arrived, WITHIN)
    trial.expect("fresh", queued(trial, reply.task_id, content=content), within=0, answer=reply)


def _read(trial: CheckRun, task_id: str) -> None:
    """Store a result like an agent, then read it from the API."""
    word = trial.word()
    trial.did(f"redis-cli HSET task:{task_id} status SUCCESS result {word}")
    trial.redis.hset(f"task:{task_id}", mapping={"status": "SUCCESS", "result": word})
    reply = get(trial, task_id)
    trial.expect("status", reply.is_one_of([200], "SUCCESS"), within=0)
    trial.expect("result", reply.is_one_of([200], word), within=0)


def _quoted(trial: CheckRun) -> None:
    """Submit a command with characters that JSON has to escape."""
    content = r'printf "%s\n" "a b"'
    reply = post_until_accepted(trial, {"content": content})
    trial.expect("quoted", queued(trial, reply.task_id, content=content), within=0)


def _taken_at_once(trial: CheckRun) -> None:
    """Start a task like an agent, as soon as its message is in the queue. The API must not reset its status."""

    def take(_: Command) -> bool:
        # Called by the threads of the cable, before the API gets the answer of Redis.
        if message := trial.redis.rpop("queue:tasks"):
            key = f"task:{json.loads(str(message))['taskId']}"
            trial.did(f"redis-cli HSET {key} status RUNNING")
            trial.redis.hset(key, "status", "RUNNING")
        return False

    trial.redis.delete("queue:tasks")
    cable = trial.cables[writer(trial)]
    cable.delays = take
    reply = post_until_accepted(trial, {"content": "echo quick"})
    cable.delays = None
    task = JournaledTask(reply.task_id, "", trial.servers.notes)
    trial.expect("overwritten", trial.fields(task, status="RUNNING"), within=0)


def _killed(trial: CheckRun, slow: Callable[[Command], bool]) -> None:
    """Kill the API as soon as it has answered. The commands for which `slow` is true take long to reach Redis."""
    reply, early = _answer_on_a_slow_network(trial, slow)
    kill_api(trial)
    stored, seen = pending(trial, reply.task_id).look()
    if early and not stored:
        raise CheckFailed("early", pending(trial, reply.task_id), seen, answer=reply)
    trial.expect("killed", pending(trial, reply.task_id), within=0, answer=reply)
    trial.expect("kept", queued(trial, reply.task_id), within=0, answer=reply)
    trial.cables[writer(trial)].holds = None


def _answer_on_a_slow_network(trial: CheckRun, slow: Callable[[Command], bool]) -> tuple[Reply, bool]:
    """Return an answer, and whether it came before the task could be in Redis."""
    cable = trial.cables[writer(trial)]
    cable.pause()
    cable.holds = slow
    trial.did("# the network to Redis is slow")
    with ThreadPoolExecutor(1) as pool:
        future = pool.submit(post, trial, {"content": f"echo {trial.word()}"})
        with suppress(WaitTimeout):
            until(future.done, SLOW)
        early = future.done() and future.result().status in CREATED
        if not early:
            cable.holds = None
        reply = future.result()
    # An API with a short time limit may say 503, which promises nothing.
    return post_until_accepted(trial, {"content": "echo again"}) if reply.status == 503 else reply, early


def _redis_away(trial: CheckRun, task_id: str) -> None:
    cable = trial.cables[writer(trial)]
    trial.did("# Redis is stopped")
    cable.take_away()
    reply = post(trial, {"content": f"echo {trial.word()}"})
    if reply.status in CREATED:
        raise CheckFailed("lied", reply.is_one_of([503]), str(reply))
    _expect_answer(reply)
    trial.expect("away", reply.is_one_of([503]), within=0)
    reply = get(trial, task_id)
    _expect_answer(reply)
    trial.expect("unreadable", reply.is_one_of([503]), within=0)
    cable.bring_back()
    trial.did("# Redis is back")
    trial.expect("back", _accepts_again(trial), within=BACK_WITHIN)


def _expect_answer(reply: Reply) -> None:
    """Raise CheckFailed if the API still waits for Redis."""
    if reply.timed_out:
        raise CheckFailed("waits", seconds=f"{ANSWERS_WITHIN:g}")


def _accepts_again(trial: CheckRun) -> Expectation:
    def look() -> tuple[bool, str]:
        reply = post(trial, {"content": "echo again"}, quiet=True)
        return reply.status in CREATED, str(reply)

    return Expectation("201", look)


def show(trial: CheckRun) -> None:
    """An API answers 201, and dies before it has stored the task."""
    start_api(trial)
    reply, _ = _answer_on_a_slow_network(trial, lambda _: True)
    trial.audience.saw("", str(reply))
    trial.ask("show.ask")
    kill_api(trial)
    trial.see(queued(trial, reply.task_id, 0))
    trial.tell("show.end")


SOURCE = SourceRef("stage4_api/api/tasks.py", "submit_task", last="raise REFUSED")
STEP = Step("accepted", check, show, (SOURCE,), API)
