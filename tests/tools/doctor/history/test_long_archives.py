"""The checker reads an archive of any length in bounded memory, and still finds violations across its tasks."""

import gc
import json
from collections.abc import Iterable, Iterator, Mapping, Sequence

import pytest
from redis import Redis

from common.store.keys import Keys
from dts_tools.doctor.history import checker
from dts_tools.doctor.history.archived import ArchivedTask
from dts_tools.doctor.history.checker import CheckSettings, HistoryChecker
from tests.tools.doctor.history.notation import DAWN, entry

pytestmark = pytest.mark.long

DAY = 86_400


class ListedArchive:
    retention = 400.0 * DAY

    def __init__(self, tasks: Iterable[ArchivedTask]) -> None:
        self._tasks = tasks

    def count(self) -> int:
        return 0

    def tasks(self) -> Iterator[ArchivedTask]:
        return iter(self._tasks)

    def newest(self, task_ids: Sequence[str]) -> Mapping[str, ArchivedTask]:
        return {}

    def missing(self) -> Iterator[tuple[str, str]]:
        return iter(())

    def audit(self) -> Iterator[tuple[str, Mapping[str, str]]]:
        return iter(())


def run(task_id: str, at: int, took: int = 5, **fields: str) -> ArchivedTask:
    steps = [
        f"{at} submit - PENDING 0",
        *([f"{at} judge PENDING PENDING 0"] if "needs" in fields else []),
        f"{at + 1} assign PENDING SCHEDULED 1",
        f"{at + 2} start SCHEDULED RUNNING 1",
        f"{at + took} report RUNNING SUCCESS 1",
    ]
    return ArchivedTask(task_id, {"status": "SUCCESS", "attempt": "1", **fields}, [entry(step).raw for step in steps])


@pytest.fixture(autouse=True)
def _forget_often(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(checker, "FORGET_EVERY", 1)


def broken(redis: Redis, tasks: Iterable[ArchivedTask]) -> list[str]:
    checking = HistoryChecker(CheckSettings(DAWN + 1000 * DAY, archived=True))
    checking.look_at_archive(ListedArchive(tasks), (redis, Keys()))
    return [f"{one.invariant.name} {one.task_id}" for outcome in checking.finish() for one in outcome.violations]


def test_ids_and_request_ids_may_recur_after_a_week(redis: Redis) -> None:
    tasks = [
        run("a", 0, linked="1", requestId="r"),
        run("b", 10, needs='["a"]'),
        run("a", 8 * DAY, linked="1"),
        run("c", 9 * DAY, requestId="r"),
    ]
    assert broken(redis, tasks) == []


def test_violations_across_tasks_are_found_with_other_tasks_between_them(redis: Redis) -> None:
    limit = json.dumps({"db": 1})
    tasks = [
        run("long", 0, 20 * DAY, linked="1", requestId="r", limits=limit),
        run("between", 9 * DAY),
        run("same-request", 10 * DAY, requestId="r"),
        run("too-early", 11 * DAY, needs='["long"]'),
        run("one-too-many", 12 * DAY, limits=limit),
        run("long", 13 * DAY),
    ]
    assert broken(redis, tasks) == ["I11 same-request", "I17 too-early", "I18 one-too-many", "I24 long"]


def test_memory_does_not_grow_with_the_archive(redis: Redis) -> None:
    objects = []

    def year() -> Iterator[ArchivedTask]:
        for day in range(301):
            fields = {"linked": "1", "requestId": f"r-{day}", "limits": json.dumps({f"key-{day}": 1})}
            yield run(f"task-{day}", day * DAY, 5, needs=json.dumps([f"task-{day - 1}"]), **fields)
            if day in (50, 300):
                gc.collect()
                objects.append(len(gc.get_objects()))

    assert broken(redis, year()) == []
    assert objects[1] - objects[0] < 100
