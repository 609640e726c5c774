"""A page begins among thousands of tasks with the same time, as the items of a workflow have."""

from typing import Any

import pytest
from redis import Redis

from common.domain.query import Query
from common.features.queries.search import TaskFinder
from common.store.keys import Keys


@pytest.mark.parametrize("oldest_first", [True, False])
@pytest.mark.parametrize("position", [0, 1500, 2998, 3000])
@pytest.mark.parametrize("removed", [0, 1, 600])
def test_a_page_skips_no_task_and_reads_few(
    redis: Redis, keys: Keys, oldest_first: bool, position: int, removed: int
) -> None:
    times = {"older": 6, **{f"w.{number:04}": 7 for number in range(3000)}, "newer": 8}
    redis.zadd(keys.all_tasks, times)
    ids, sizes = list(times)[:: 1 if oldest_first else -1], list[int]()

    class Disturbed(TaskFinder):
        def _offset_of(self, *args: Any, **options: Any) -> int:
            offset = super()._offset_of(*args, **options)
            redis.zrem(keys.all_tasks, *ids[: removed + 1])
            return offset

        def _slices(self, *args: Any) -> Any:
            slices = super()._slices(*args)
            sizes.extend(map(len, slices))
            return slices

    cursor = f"{times[ids[position]]}:{ids[position]}"
    found = Disturbed(redis, keys).find(Query(oldest_first=oldest_first), 50, cursor)
    assert found.task_ids == ids[position + 1 : position + 51]
    assert sum(sizes) < 2000
