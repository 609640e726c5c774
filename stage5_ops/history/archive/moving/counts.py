"""Internal. Counts the tasks that only the archive has: after it is switched on, a restore, or an interrupted deletion.

At all other times, the scripts that move a task keep these counts.
"""

import secrets
from collections import Counter
from collections.abc import Iterator, Mapping
from contextlib import contextmanager

from stage5_ops.history.archive.moving.link import Link
from stage5_ops.history.archive.sql import lookups
from stage5_ops.history.archive.store.tasks import tasks_by_rank

PAGE = 1000


class Recount:
    """Subtracts the rows of the tasks in Redis from all rows. Nothing may be archived, evicted or deleted meanwhile."""

    def __init__(self, link: Link) -> None:
        self._link, self._token, self._rank = link, secrets.token_hex(8), 0
        link.call("counts", "counting", self._token, "begin")
        self._counts = Counter(link.archive.tables.totals())

    def step(self) -> bool:
        """Look at the next tasks. Returns whether more follow. Raises Unavailable."""
        keys = tasks_by_rank(self._link.store, self._rank, PAGE) if self._counts.total() else []
        if not keys:
            self._link.call("counts", "counting", self._token, "end", *_flat(+self._counts))
            return False
        with self._link.archive.tables.reading() as connection:
            self._counts.subtract(row.status for row in lookups.task_rows(connection, keys).values())
        self._rank += len(keys)
        return True


@contextmanager
def deleting(link: Link) -> Iterator[Counter[str]]:
    """Yield a counter for the statuses of rows that are deleted. After an error or a crash, all is counted again."""
    token, deleted = secrets.token_hex(8), Counter[str]()
    link.call("counts", "deleting", token, "begin")
    yield deleted
    link.call("counts", "deleting", token, "end", *_flat(deleted))


def _flat(counts: Mapping[str, int]) -> list[str]:
    return [text for status, count in counts.items() for text in (status, str(count))]
