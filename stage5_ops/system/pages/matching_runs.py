"""Finds the runs for an action on all matches of the list's filter.

It reads only the statuses that the action can change, so that no number of other runs can use up its time.
A query with statuses has other rules for times and workflows than one without, and this module makes up for both.
"""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace

from common.domain.query import Query, has_field_filters
from common.domain.status import Status
from common.service.tasks import TaskService
from common.text.timestamps import to_seconds
from stage4_api.api.handling.requests import MAX_BULK_SIZE
from stage5_ops.base.runs import RunRef
from stage5_ops.system.pages.run_list import Row, read_page

CHANGEABLE = {
    "cancel": tuple(status for status in Status if not status.final),
    "retry": (Status.FAILED, Status.CANCELLED),
}
"""The statuses that each action can change."""
RUNS_AT_ONCE = 200


@dataclass(frozen=True, slots=True)
class Batch:
    """Runs to change. `if_stopped` is the id of the text for a person if no further batch is read; '' at the end."""

    runs: Sequence[RunRef]
    if_stopped: str


class MatchingRuns:
    """The runs of one request, each only once. With `steps`, tasks take the place of their workflows."""

    def __init__(self, service: TaskService, query: Query, verb: str, *, steps: bool) -> None:
        self._service = service
        self._query = replace(query, oldest_first=True)
        self._steps = steps
        self._statuses = tuple(status for status in query.statuses or Status if status in CHANGEABLE[verb])
        self._found: set[RunRef] = set()

    @property
    def has_found_any(self) -> bool:
        return bool(self._found)

    def batches(self) -> Iterator[Batch]:
        """Yield the runs, the oldest first. Raises InvalidTask and Unavailable."""
        if not self._statuses:
            return
        changeable = replace(self._query, statuses=self._statuses)
        if not self._query.statuses:
            # The period is then one of creation. A run gets its status later, so only the start applies to both.
            changeable = replace(changeable, until=None)
        # A running workflow also matches by a step that has succeeded, for example on the agent in the filter.
        other_steps_count = not self._steps and not self._query.statuses and has_field_filters(self._query)
        after_last = "tasks.check-workflows" if other_steps_count else ""
        for rows, has_more in self._pages(changeable):
            runs = self._take_new([row for row in rows if self._is_in_period(row)])
            yield Batch(runs, "tasks.go-on-all" if has_more else after_last)
        if other_steps_count:
            yield from self._workflows_with_other_steps()

    def _workflows_with_other_steps(self) -> Iterator[Batch]:
        """Yield the changeable workflows of which any step matches, the newest first."""
        for rows, has_more in self._pages(Query(statuses=self._statuses, since=self._query.since)):
            workflows = [row for row in rows if row.ref.kind == "workflow" and row.ref not in self._found]
            for row in filter(self._is_in_period, workflows):
                runs = self._take_new([row]) if self._has_matching_step(row) else []
                yield Batch(runs, "tasks.check-workflows")
            yield Batch([], "tasks.check-workflows" if has_more else "")

    def _pages(self, query: Query) -> Iterator[tuple[list[Row], bool]]:
        """Yield the rows of each page, and whether another page follows."""
        limit = MAX_BULK_SIZE if self._steps else RUNS_AT_ONCE
        cursor = ""
        while True:
            rows, cursor = read_page(self._service, query, limit, cursor, steps=self._steps)
            yield rows, bool(cursor)
            if not cursor:
                return

    def _is_in_period(self, row: Row) -> bool:
        query = self._query
        if query.statuses:
            return True
        created = to_seconds(row.run.created_at)
        is_too_old = query.since is not None and created < query.since
        is_too_new = query.until is not None and created > query.until
        return not (is_too_old or is_too_new)

    def _has_matching_step(self, workflow: Row) -> bool:
        # Steps are sorted by their workflow's time of creation, so few other tasks are read.
        created = to_seconds(workflow.run.created_at)
        query = replace(self._query, since=created, until=created)
        cursor = ""
        while True:
            page = self._service.find(query, RUNS_AT_ONCE, cursor)
            if any(task.workflow == workflow.ref.id for task in page.tasks):
                return True
            cursor = page.next_cursor
            if not cursor:
                return False

    def _take_new(self, rows: Sequence[Row]) -> list[RunRef]:
        runs = [row.ref for row in rows if row.ref not in self._found]
        self._found.update(runs)
        return runs
