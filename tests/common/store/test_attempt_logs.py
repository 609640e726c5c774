"""Reading logs: bytes and encodings, completeness, and truncated output."""

import pytest
from redis import Redis

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.output import TaskOutput, as_text
from common.domain.result import Reason, failure, success
from common.domain.task import Task
from common.features.outputs.attempt_logs import full_output
from tests.support.task_driver import AGENT, TaskDriver


def printed(driver: TaskDriver, task: Task, data: bytes, *, limit: int = 8_388_608) -> None:
    """Store output and the end of a task, like an agent does."""
    output = TaskOutput(limit)
    output.write(data)
    offset, text = output.finish()
    result = success(output.excerpt(task.spec.output_encoding), output.total)
    driver.store.report([FinishedAttempt(task, result, LogChunk(task, offset, text))], AGENT)


def test_any_bytes_are_returned_unchanged(driver: TaskDriver) -> None:
    task_id, data = driver.running(), bytes(range(256)) * 5 + "任务".encode("gbk") + b"\xe4"
    printed(driver, driver.task(task_id), data)
    read, offset = b"", 0
    while (page := driver.store.read_log(task_id, 1, offset, 100)).data:
        read, offset = read + page.data, page.next_offset
    assert (read, page.complete, page.lost) == (data, True, 0)


def test_a_page_is_decoded_with_the_encoding_of_the_task_or_a_given_one(driver: TaskDriver) -> None:
    task_id = driver.running(output_encoding="gbk")
    printed(driver, driver.task(task_id), "任务完成\n".encode("gbk"))
    page = driver.store.read_log(task_id, 1)
    assert page.read_as().text == "任务完成\n"
    assert page.read_as("latin-1").text == "任务完成\n".encode("gbk").decode("latin-1")
    first = driver.store.read_log(task_id, 1, 0, 5).read_as()
    assert (first.text, first.next_offset) == ("任务", 4), "half a character waits for the next page"
    task = driver.task(task_id)
    assert task.result
    assert task.result.output == "任务完成\n"


@pytest.mark.parametrize(("limit", "size"), [(1024, 1025), (1024, 5000), (4096, 1_000_000)])
def test_a_cut_is_reported_with_the_last_page(driver: TaskDriver, limit: int, size: int) -> None:
    task_id = driver.running(output_limit=limit)
    printed(driver, driver.task(task_id), b"x" * size, limit=limit)
    assert driver.store.read_log(task_id, 1, 0, 100).lost == 0
    assert driver.store.read_log(task_id, 1, 0, 100_000).lost == size - limit


def test_a_cut_marked_by_an_earlier_version_is_recognised(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running(output_limit=1024)
    printed(driver, driver.task(task_id), b"x" * 1024)
    redis.set(f"task:{task_id}:log:1", "é" * 255 + "x\n… 940,319 bytes cut by dts …\n" + "x" * 512)
    page = driver.store.read_log(task_id, 1)
    assert (page.complete, page.lost) == (True, 940_319)


def test_a_log_is_complete_when_all_output_has_arrived(driver: TaskDriver) -> None:
    task_id = driver.running(retries=1, retry_delay=0)
    task = driver.task(task_id)
    driver.store.log([LogChunk(task, 0, "one ")], AGENT)
    assert driver.store.read_log(task_id, 1).complete is False, "it runs"
    end = FinishedAttempt(task, failure(Reason.EXIT_CODE, "no", exit_code=1), LogChunk(task, 13, ""))
    driver.store.report([end], AGENT)
    assert driver.store.read_log(task_id, 1).complete is False, "the rest is on its way"
    driver.claim(task_id)
    assert driver.store.read_log(task_id, 1).complete is False, "also when the next attempt runs"
    assert driver.store.read_log(task_id, 2).complete is False
    driver.store.log([LogChunk(task, 4, "two three")], AGENT)
    page = driver.store.read_log(task_id, 1)
    assert (page.text, page.complete) == ("one two three", True)


def test_the_output_of_an_earlier_attempt_can_arrive_late(driver: TaskDriver) -> None:
    task_id = driver.running(retries=1, retry_delay=0)
    task = driver.task(task_id)
    driver.store.report([FinishedAttempt(task, failure(Reason.EXIT_CODE, "no"), LogChunk(task, 4, ""))], AGENT)
    driver.claim(task_id)
    driver.store.log([LogChunk(task, 0, "late")], AGENT)
    assert driver.store.read_log(task_id, 1).text == "late"


@pytest.mark.parametrize(("size", "whole"), [(0, True), (30_000, True), (1_048_576, True), (1_048_577, False)])
def test_a_result_is_the_whole_output_up_to_a_mebibyte(driver: TaskDriver, size: int, whole: bool) -> None:
    task_id = driver.running()
    printed(driver, driver.task(task_id), b"x" * size)
    output = full_output(lambda at: driver.store.read_log(task_id, 1, at, 300_000))
    assert output == ("x" * size if whole else None)


def test_lists_contain_excerpts_of_long_output(redis: Redis, driver: TaskDriver) -> None:
    script = "echo é\n" * 100_000
    long, short = driver.submit(content=script, env={"A": "x" * 5000, "B": "y"}), driver.submit(content=["echo", "a b"])
    listed = {task.task_id: task for task in driver.store.page().tasks}
    assert listed[short] == driver.task(short)
    assert listed[long].truncated == ("content", "env")
    assert isinstance(listed[long].spec.content, str)
    assert script.startswith(listed[long].spec.content)
    assert 990 < len(listed[long].spec.content.encode()) <= 1000
    assert driver.task(long).spec.content == script
    redis.set("task:spoilt", "x")
    redis.zadd("tasks:all", {"spoilt": 1})
    assert {task.task_id for task in driver.store.page().tasks} == {long, short}
    redis.delete("task:spoilt")
    redis.zrem("tasks:all", "spoilt")


def test_text_is_escaped_only_if_necessary() -> None:
    assert as_text("é".encode()) == "é"
