"""Counts the tasks that only the archive has: after it is switched on, a restore, or an interrupted deletion.

At all other times, the scripts that move a task keep these counts.
"""

import secrets
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping
from contextlib import contextmanager
from typing import Any

from common.features.stage5.teams.indexes import REMOVED
from common.features.stage5.teams.store import read_projects
from common.text.timestamps import to_ms_or_zero
from stage5_ops.history.archive.moving.link import Link
from stage5_ops.history.archive.sql import counts as sql_counts
from stage5_ops.history.archive.sql import lookups
from stage5_ops.history.archive.store.tasks import tasks_by_rank

PAGE = 1000
COUNT_WITHIN = 600.0
"""How long it may take to count the rows of all projects, in seconds."""


class Recount:
    """Subtracts the rows of the tasks in Redis from all rows. Nothing may be archived, evicted or deleted meanwhile."""

    def __init__(self, link: Link) -> None:
        self._link, self._token, self._rank = link, secrets.token_hex(8), 0
        link.call("counts", "counting", self._token, "begin")
        self._counts = Counter(link.archive.tables.totals())
        self._since = project_starts(link)
        with link.archive.tables.reading(COUNT_WITHIN) as connection:
            self._counts.update(sql_counts.project_totals(connection, self._since))

    def step(self) -> bool:
        """Look at the next tasks. Returns whether more follow. Raises Unavailable."""
        keys = tasks_by_rank(self._link.store, self._rank, PAGE) if self._counts.total() else []
        if not keys:
            self._link.call("counts", "counting", self._token, "end", *_flat(+self._counts))
            return False
        with self._link.archive.tables.reading() as connection:
            self._counts.subtract(counted_under(lookups.task_rows(connection, keys).values(), self._since))
        self._rank += len(keys)
        return True


def project_starts(link: Link) -> dict[str, int]:
    """Return the `since` of each project in ms."""
    projects = read_projects(link.store.redis, link.store.keys)
    return {name: to_ms_or_zero(project.since) for name, project in projects.items()}


def counted_under(rows: Iterable[Any], since: Mapping[str, int]) -> Iterator[str]:
    """Yield the fields that count each of these rows of `tasks`: its status, and that of its project."""
    for row in rows:
        yield row.status
        if row.project:
            is_current = row.project in since and row.created_ms > since[row.project]
            yield f"{row.project if is_current else REMOVED}:{row.status}"


@contextmanager
def deleting(link: Link) -> Iterator[Counter[str]]:
    """Yield a counter for the statuses of rows that are deleted. After an error or a crash, all is counted again."""
    token, deleted = secrets.token_hex(8), Counter[str]()
    link.call("counts", "deleting", token, "begin")
    yield deleted
    link.call("counts", "deleting", token, "end", *_flat(deleted))


def _flat(counts: Mapping[str, int]) -> list[str]:
    return [text for status, count in counts.items() for text in (status, str(count))]
