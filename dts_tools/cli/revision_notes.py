"""What `dts retry` and `dts workflow retry` say about older revisions of jobs. Internal."""

from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import cache, partial

from common.domain.errors import DtsError
from common.domain.stage5.revisions import Document, older_revision_notes, retried_revisions
from common.domain.workflows.steps import with_steps
from dts_client.jobs import PATH
from dts_client.resources import read_item
from dts_tools.cli.connection import TaskConnection

CHECKED = 100
"""How many tasks of one command are looked up. Each takes a request."""


def revision_notes(place: TaskConnection, *, task_ids: Sequence[str] = (), workflow_id: str = "") -> list[str]:
    """Return the notes for a retry; none without an API, or if it fails. Ask about a workflow before its retry."""
    if not place.api:
        return []
    read_task, read_workflow = partial(read_item, place.api, "/api/v1/tasks"), cache(place.tasks.workflow)

    def read_steps(run_id: str) -> Document | None:
        return with_steps(found) if (found := read_workflow(run_id)) else None

    def runs() -> Iterator[Document | None]:
        yield read_steps(workflow_id) if workflow_id else None
        for task in filter(None, map(read_task, task_ids[:CHECKED])):
            yield task
            if task.get("workflow") and (around := read_workflow(task["workflow"])):
                own = (entry for entry in around["tasks"] if entry["taskId"] == task["taskId"])
                yield from (read_steps(entry["child"]) for entry in own if entry.get("child"))

    with suppress(DtsError):
        revisions = (pair for run in runs() if run for pair in retried_revisions(run, read_task, read_steps))
        return older_revision_notes(revisions, partial(read_item, place.api, PATH))
    return []
