"""Reading the store: pages, counts, logs and leases."""

from collections.abc import Iterator
from itertools import chain

import pytest
from redis import Redis

from common.domain.attempt import FinishedAttempt, LogChunk
from common.domain.errors import InvalidTask
from common.domain.result import success
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.store.tasks import TaskStore
from tests.support.task_driver import AGENT, BOOT, TaskDriver


def pages(store: TaskStore, limit: int, status: Status | None = None) -> Iterator[list[str]]:
    cursor = ""
    while True:
        page = store.page(status, limit, cursor)
        yield [task.task_id for task in page.tasks]
        cursor = page.next_cursor
        if not cursor:
            return


def many(driver: TaskDriver, count: int) -> list[str]:
    """Create many tasks with few scripts, so that many have the same time."""
    names = [f"n-{number:03}" for number in range(count)]
    driver.store.submit([Submission.of(task_id=name, content="true") for name in names], "tester", driver.ids)
    return names


@pytest.mark.parametrize("limit", [1, 7, 50, 200, 1000])
def test_pages_contain_every_task_once_newest_first(limit: int, driver: TaskDriver) -> None:
    names = many(driver, 60) if limit == 1 else many(driver, 230)
    found = list(pages(driver.store, limit))
    assert all(len(page) <= limit for page in found)
    assert list(chain(*found)) == names[::-1]


def test_a_full_last_page_has_no_next_one(driver: TaskDriver) -> None:
    many(driver, 4)
    assert [len(page) for page in pages(driver.store, 2)] == [2, 2]
    assert list(pages(driver.store, 2, Status.FAILED)) == [[]]


def test_pages_of_a_status_are_sorted_by_the_time_of_the_change(driver: TaskDriver) -> None:
    many(driver, 5)
    driver.store.cancel(["n-003", "n-001"], "tester")
    driver.store.cancel(["n-004"], "tester")
    assert list(chain(*pages(driver.store, 2, Status.CANCELLED))) == ["n-004", "n-003", "n-001"]
    assert list(chain(*pages(driver.store, 2, Status.PENDING))) == ["n-002", "n-000"]


def test_tasks_created_or_deleted_between_pages_hide_no_others(driver: TaskDriver) -> None:
    names = many(driver, 100)
    seen: list[str] = []
    for number, page in enumerate(pages(driver.store, 9, Status.PENDING)):
        seen += page
        # One that was returned, one that was not, and the last one, at which the next page begins.
        driver.store.cancel([*seen[number : number + 1], *page[-1:], names[number]], "tester")
        driver.submit()
    assert len(seen) == len(set(seen))
    cancelled_unseen = set(names) - set(seen)
    assert all(driver.task(name).status is Status.CANCELLED for name in cancelled_unseen)


@pytest.mark.parametrize("cursor", ["x", "1", ":", "1:", ":a", "-1:a", "1.5:a", "²:a", "nan:a", "inf:a"])
def test_an_invalid_cursor_is_refused(cursor: str, store: TaskStore) -> None:
    with pytest.raises(InvalidTask, match="not a cursor"):
        store.page(cursor=cursor)


def test_counts_are_returned_for_each_status(driver: TaskDriver) -> None:
    assert driver.store.counts() == dict.fromkeys(Status, 0)
    for status in Status:
        driver.reach(status)
    assert driver.store.counts() == dict.fromkeys(Status, 1)


def test_tasks_are_returned_in_the_given_order(driver: TaskDriver) -> None:
    driver.submit(task_id="a")
    driver.submit(task_id="b")
    assert [task and task.task_id for task in driver.store.get_many(["b", "x", "a", "b"])] == ["b", None, "a", "b"]
    assert driver.store.get_many([]) == []
    assert (driver.store.get("x"), driver.store.history("x")) == (None, [])


def test_tasks_longest_in_a_status_come_first(driver: TaskDriver) -> None:
    names = [driver.submit() for _ in range(3)]
    assert [task.task_id for task in driver.store.in_status(Status.PENDING, 2)] == names[:2]


def test_a_lease_names_its_holder(driver: TaskDriver) -> None:
    leases = driver.store.leases([AGENT, "nobody", AGENT])
    assert leases["nobody"] == {}
    assert leases[AGENT] | {"boot": BOOT, "slots": "4"} == leases[AGENT]
    assert leases[AGENT]["startedAt"].endswith("Z")


def write(driver: TaskDriver, task_id: str, offset: int, text: str) -> Answer:
    return driver.store.log([LogChunk(driver.task(task_id), offset, text)], AGENT)[0]


def log_of(store: TaskStore, task_id: str) -> str:
    return store.read_log(task_id, 1, 0, 1_000_000).text


def test_repeated_or_overlapping_parts_of_a_log_are_stored_once(driver: TaskDriver) -> None:
    task_id = driver.running()
    for offset, text in [(0, "hello "), (0, "hello "), (3, "lo wor"), (9, "ld"), (2, "llo"), (11, "")]:
        assert write(driver, task_id, offset, text) is Answer.OK
    assert log_of(driver.store, task_id) == "hello world"


def test_parts_that_overlap_within_a_character_are_joined_correctly(driver: TaskDriver) -> None:
    task_id = driver.running()
    text = "日本🙂語é"
    raw = text.encode()
    write(driver, task_id, 0, raw[:6].decode())
    write(driver, task_id, 3, raw[3:].decode())
    assert log_of(driver.store, task_id) == text


def test_a_report_stores_the_rest_of_the_log(driver: TaskDriver) -> None:
    task_id = driver.running()
    write(driver, task_id, 0, "so far\n")
    task = driver.task(task_id)
    end = FinishedAttempt(task, success(), LogChunk(task, 3, "far\nthe end\n"))
    assert driver.store.report([end], AGENT)[0][0] is Answer.OK
    assert driver.store.report([end], AGENT)[0][0] is Answer.SAME
    assert log_of(driver.store, task_id) == "so far\nthe end\n"


def test_each_attempt_has_its_own_log(driver: TaskDriver) -> None:
    task_id = driver.running()
    write(driver, task_id, 0, "one")
    driver.store.requeue([driver.task(task_id)], "STUCK", "leader", 5)
    driver.claim(task_id)
    write(driver, task_id, 0, "two")
    assert [driver.store.read_log(task_id, attempt).text for attempt in (1, 2, 3)] == ["one", "two", ""]


@pytest.mark.parametrize("limit", [1, 2, 3, 4, 5, 7, 100])
def test_pages_of_a_log_never_split_a_character(limit: int, driver: TaskDriver) -> None:
    task_id = driver.running()
    text = "aé日🙂\n" * 5 + "🙂"
    write(driver, task_id, 0, text)
    read, offset = "", 0
    while (page := driver.store.read_log(task_id, 1, offset, limit)).text:
        assert page.offset == offset
        assert page.next_offset == offset + len(page.text.encode())
        assert len(page.text.encode()) <= max(limit, 4)
        read, offset = read + page.text, page.next_offset
    assert read == text


def test_a_log_with_any_content_can_be_read_to_its_end(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running()
    redis.set(f"task:{task_id}:log:1", b"\xff\x80ok\x80" * 10)
    read, offset = "", 0
    while (page := driver.store.read_log(task_id, 1, offset, 4)).text:
        read, offset = read + page.text, page.next_offset
    assert read == "��ok�" * 10
    assert driver.store.read_log(task_id, 1, 2, 4).text == "ok��"


def test_an_incomplete_character_at_the_end_is_returned_later(redis: Redis, driver: TaskDriver) -> None:
    task_id = driver.running()
    redis.set(f"task:{task_id}:log:1", "ok🙂".encode()[:-1])
    page = driver.store.read_log(task_id, 1)
    assert (page.text, page.next_offset) == ("ok", 2)
    redis.append(f"task:{task_id}:log:1", "🙂".encode()[-1:])
    assert driver.store.read_log(task_id, 1, page.next_offset).text == "🙂"


def test_the_end_of_a_log_does_not_begin_with_half_a_character(driver: TaskDriver) -> None:
    task_id = driver.running()
    write(driver, task_id, 0, "日🙂ok")
    for size, text, offset in ((2, "ok", 7), (5, "ok", 7), (6, "🙂ok", 3), (9, "日🙂ok", 0), (100, "日🙂ok", 0)):
        page = driver.store.read_log(task_id, 1, -size, 100)
        assert (page.text, page.offset, page.next_offset) == (text, offset, 9)
