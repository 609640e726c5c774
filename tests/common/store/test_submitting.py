"""Submission: a task is stored once, even if the request is repeated or sent by several clients."""

import threading
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest
from redis import Redis

from common.domain.errors import Unanswered
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store import SCRIPT_BATCH_SIZE
from common.store.base import Limits
from common.store.keys import Keys
from common.store.tasks import TaskStore
from dts_client.status import Submitted
from tests.support.store_invariants import assert_consistent
from tests.support.task_driver import TaskDriver


def submit(driver: TaskDriver, **spec: Any) -> Submitted:
    return driver.store.submit([Submission.of(**{"content": "true"} | spec)], "tester", driver.ids)[0]


def test_a_new_task_is_pending_and_has_all_submitted_fields(driver: TaskDriver) -> None:
    asked = Submission.of(
        name='quotes " and 日本語', type="SHELL", content=["echo", "a\nb", ""], args=["-x", "é"],
        env={"B": "2", "A": "1"}, timeout=0.25, retries=3, retry_delay=0, output_limit=2048,
        on_agent_lost="fail", request_id="r 1",
    )  # fmt: skip
    (submitted,) = driver.store.submit([asked], "tester", driver.ids)
    task = driver.task(submitted.task_id)
    assert task.spec.model_dump() == asked.model_dump(exclude={"task_id", "request_id", "project"})
    assert (task.status, task.attempt, task.request_id) == (Status.PENDING, 0, "r 1")
    assert task.created_at == task.updated_at != ""
    assert (task.result, task.started_at, task.finished_at) == (None, "", "")


def test_the_hash_is_readable(redis: Redis, driver: TaskDriver) -> None:
    submit(driver, task_id="t", name="hello", content="echo hi", timeout=90)
    fields = redis.hgetall("task:t")
    expected = {"taskId": "t", "name": "hello", "type": "SHELL", "content": "echo hi", "status": "PENDING"}
    assert expected.items() <= fields.items()
    assert (fields["timeout"], fields["attempt"]) == ("90", "0")


@pytest.mark.parametrize("content", ["[1]", '["a", "b"]', "x" * 1_000_000, "'; redis.call('FLUSHALL') --", "{}\r\n$5"])
def test_text_stays_text(content: str, driver: TaskDriver) -> None:
    submit(driver, task_id="t", content=content)
    assert driver.task("t").spec.content == content


def test_a_repeated_request_returns_the_same_task(driver: TaskDriver) -> None:
    first = submit(driver, request_id="r")
    assert first.answer is Answer.OK
    assert submit(driver, request_id="r") == Submitted(first.task_id, Answer.SAME)
    assert submit(driver, request_id="r", timeout=3600) == Submitted(first.task_id, Answer.SAME)
    assert submit(driver, request_id="r", task_id="another") == Submitted(first.task_id, Answer.SAME)
    assert driver.store.counts()[Status.PENDING] == 1


@pytest.mark.parametrize("status", Status)
def test_a_request_is_remembered_whatever_the_status_of_its_task(status: Status, driver: TaskDriver) -> None:
    task_id = driver.reach(status, request_id="r")
    assert submit(driver, request_id="r") == Submitted(task_id, Answer.SAME)


def test_another_body_with_a_used_id_is_a_conflict(driver: TaskDriver) -> None:
    first = submit(driver, request_id="r")
    assert submit(driver, request_id="r", content="false") == Submitted(first.task_id, Answer.CONFLICT)
    assert submit(driver, task_id=first.task_id, content="false") == Submitted(first.task_id, Answer.CONFLICT)


def test_a_task_has_only_one_request_id(driver: TaskDriver) -> None:
    submit(driver, task_id="t", request_id="r1")
    assert submit(driver, task_id="t", request_id="r1").answer is Answer.SAME
    assert submit(driver, task_id="t").answer is Answer.SAME
    assert submit(driver, task_id="t", request_id="r2").answer is Answer.CONFLICT
    assert submit(driver, request_id="r2").answer is Answer.OK


def test_one_batch_can_contain_the_same_request_twice(driver: TaskDriver) -> None:
    asked = [Submission.of(content="true", request_id="r"), Submission.of(content="true", request_id="r")]
    first, second = driver.store.submit(asked, "tester", driver.ids)
    assert (first.answer, second) == (Answer.OK, Submitted(first.task_id, Answer.SAME))


def test_fifty_simultaneous_requests_create_one_task(redis: Redis, driver: TaskDriver) -> None:
    together = threading.Barrier(50)

    def ask(_: int) -> Submitted:
        together.wait()
        return submit(driver, request_id="r")

    with ThreadPoolExecutor(50) as threads:
        answers = list(threads.map(ask, range(50)))
    assert sorted(answer.answer for answer in answers) == [Answer.OK] + [Answer.SAME] * 49
    assert len({answer.task_id for answer in answers}) == 1
    assert redis.zcard("tasks:all") == 1


def test_if_the_queue_is_full_tasks_are_refused(redis: Redis, driver: TaskDriver) -> None:
    driver.store = TaskStore(redis, limits=Limits(pending=2))
    assert [submit(driver, task_id=name).answer for name in "abc"] == [Answer.OK, Answer.OK, Answer.FULL]
    assert submit(driver, task_id="a").answer is Answer.SAME
    assert submit(driver, task_id="a", content="false").answer is Answer.CONFLICT
    assert driver.store.get("c") is None
    driver.store.cancel(["a"], "tester")
    assert submit(driver, task_id="c").answer is Answer.OK


def test_each_task_of_a_large_batch_gets_its_answer(redis: Redis, driver: TaskDriver) -> None:
    driver.store = TaskStore(redis, limits=Limits(pending=430))
    asked = [Submission.of(task_id=f"t-{number}", content="true") for number in range(450)]
    answers = driver.store.submit(iter(asked), "tester", driver.ids)
    assert [answer.task_id for answer in answers] == [submission.task_id for submission in asked]
    assert [answer.answer for answer in answers] == [Answer.OK] * 430 + [Answer.FULL] * 20
    assert driver.store.submit([], "tester", driver.ids) == []
    names = [f"t-{number}" for number in range(450)]
    assert driver.store.cancel(names, "tester") == [Answer.OK] * 430 + [Answer.NOT_FOUND] * 20
    # A bulk retry leaves a quarter of the bound free.
    assert driver.store.retry(names, "tester") == [Answer.OK] * 322 + [Answer.FULL] * 108 + [Answer.NOT_FOUND] * 20


def test_after_a_failed_part_of_a_batch_the_rest_is_not_sent(
    redis: Redis, driver: TaskDriver, monkeypatch: pytest.MonkeyPatch
) -> None:
    call, asked = driver.store._scripts.call, 0

    def failing(*args: Any, **options: Any) -> Any:
        nonlocal asked
        asked += 1
        if asked == 3:
            raise Unanswered("just now")
        return call(*args, **options)

    monkeypatch.setattr(driver.store._scripts, "call", failing)
    tasks = [Submission(content="x", task_id=f"t-{number:04}") for number in range(5 * SCRIPT_BATCH_SIZE)]
    with pytest.raises(Unanswered, match="just now"):
        driver.store.submit(tasks, "client", driver.ids)
    assert asked == 3
    assert redis.zrange(driver.store.keys.all_tasks, 0, -1) == [
        f"t-{number:04}" for number in range(2 * SCRIPT_BATCH_SIZE)
    ]


def test_namespaces_are_independent(redis: Redis, driver: TaskDriver) -> None:
    other = TaskDriver(TaskStore(redis, Keys("{s1}:")), driver.leases)
    for place in (driver, other):
        submit(place, task_id="t", request_id="r")
    assert [len(place.store.page().tasks) for place in (driver, other)] == [1, 1]
    driver.store.cancel(["t"], "tester")
    assert other.task("t").status is Status.PENDING
    assert_consistent(redis, other.store.keys)
    assert all(
        str(key).startswith(("{s1}:", "task", "queue:pending", "request:", "bell:", "agent"))
        for key in redis.scan_iter()
    )


HOSTILE = "\"quotes\" 'n' \\ \n\t\x00\x7f </script> ${x} 你好 🙂 %s"


def test_a_history_is_readable_whatever_the_names_of_its_authors(driver: TaskDriver) -> None:
    submit(driver, task_id="t")
    driver.store.cancel(["t"], HOSTILE)
    driver.store.retry(["t"], HOSTILE)
    assert driver.leases.take(HOSTILE, HOSTILE, 60, {HOSTILE: HOSTILE})
    (task,) = driver.store.claim(HOSTILE, HOSTILE, 1) or []
    driver.store.requeue([task], HOSTILE, HOSTILE, 0)
    history = driver.store.history("t")
    assert [entry["by"] for entry in history] == ["tester"] + [HOSTILE] * 5
    assert history[-1] | {"reason": HOSTILE, "agent": HOSTILE, "boot": HOSTILE} == history[-1]
    assert driver.store.leases([HOSTILE])[HOSTILE][HOSTILE] == HOSTILE
