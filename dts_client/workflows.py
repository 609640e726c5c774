"""Workflows: tasks that run in the order of their needs, by the REST API. docs/workflows.md explains them."""

import threading
import uuid
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from dts_client.clock import Clock
from dts_client.errors import Unanswered
from dts_client.fields import TaskLike, workflow_document
from dts_client.http import Document, Http, Refused, repeat_with
from dts_client.mistakes import warn_of_mistakes
from dts_client.options import Composed, Receivers, Selection
from dts_client.resources import item_path, read_all, read_item
from dts_client.selections import uploader, with_bundle_ids
from dts_client.status import Status
from dts_client.times import Duration, seconds

PATH = "/api/v1/workflows"
PAGE = 100
LARGE = 1000
"""A workflow with more tasks takes seconds to read completely."""
LOOK_EVERY = 0.5
"""The fewest seconds between two requests that wait. A busy API answers them at once."""
LONGEST_WAIT = 30
"""How long one request waits for an end, in seconds."""
_ID_TAKEN_ADVICE = (
    "A workflow's definition includes its arguments, its options and the content of its `files`, so editing one of "
    "these files changes it. Nothing was submitted. To start a second workflow, use another workflow_id."
)


class Workflows:
    """Workflows behind an API, each a dict as in the API's JSON. Thread-safe.

    Raises Refused, whose text says what to write instead; Unavailable, Unanswered.
    """

    _http: Http

    def submit_workflow(
        self,
        tasks: Mapping[str, TaskLike] | Composed,
        workflow_id: str = "",
        *,
        notify: Receivers | None = None,
        late_after: Duration | str | None = None,
        files: Selection | None = None,
        project: str | None = None,
    ) -> str:
        """Submit tasks by their names, all or none, and return the workflow's id. Fields are those of `submit`.

        `submit_workflow({"build": {"content": "make"}, "test": {"content": "make test", "needs": ["build"]}})`

        `notify` says who is notified when the workflow fails: `{"url": "https://example.com/hook"}`. With `late_after`
        (stage 5), the workflow is reported as late if it has not ended within that time. `files` (stage 5) are for
        the tasks that have none of their own. `project` (stage 5) is only for callers who have several.
        """
        workflow_id = workflow_id or uuid.uuid4().hex
        fields = {"workflowId": workflow_id, "tasks": tasks, "notify": notify or None, "lateAfter": late_after}
        body = with_bundle_ids(workflow_document(fields | {"files": files, "project": project}), uploader(self._http))
        try:
            return str(self._submit_workflow(body)["workflowId"])
        except Unanswered as lost:
            raise repeat_with(lost, "workflow_id", workflow_id) from lost
        except Refused as refused:
            if refused.code == "ID_TAKEN":
                refused.add_note(_ID_TAKEN_ADVICE)
            raise

    def workflow(self, workflow_id: str) -> Document | None:
        """Return the workflow with its tasks, or None if it does not exist."""
        return read_item(self._http, PATH, workflow_id)

    def workflows(self) -> Iterator[Document]:
        """Yield all workflows, newest first, without their tasks."""
        return read_all(self._http, PATH, PAGE)

    def wait_for_workflow(self, workflow_id: str, timeout: Duration | None = None) -> Document:
        """Return the workflow when it has ended, or as it is after `timeout` seconds. Raises Refused if unknown.

        If `forEach` gives it more than 1,000 tasks, `tasks` is empty; `workflow` reads them all.
        """
        clock = self._http.clock
        end = float("inf") if timeout is None else clock.monotonic() + seconds(timeout)
        while True:
            asked = clock.monotonic()
            found = self._http.ask("GET", item_path(PATH, workflow_id), headers=prefer_wait(end - asked, minimal=True))
            if Status(found["status"]).final or clock.monotonic() >= end:
                enough = found.get("tasks") != [] or sum(found["counts"].values()) > LARGE
                return found if enough else self._http.ask("GET", item_path(PATH, workflow_id))
            rest_until(clock, min(asked + LOOK_EVERY, end))

    def cancel_workflow(self, workflow_id: str, *, always: bool = False) -> Document:
        """Cancel a workflow, with `always` also the tasks that would run in any case. Returns it as it is then."""
        return self._http.ask("DELETE", item_path(PATH, workflow_id), query=[("always", str(always).lower())])

    def retry_workflow(self, workflow_id: str, *, followers: bool = True) -> None:
        """Run again what failed or was cancelled, and what was skipped because of that. Never sent twice.

        With `followers=False`, the run of a job starts no jobs that follow it.
        """
        body = {"followers": followers}
        warn_of_mistakes(self._http.ask("POST", f"{item_path(PATH, workflow_id)}/retry", body, again=False))

    def retry_on_machine(self, workflow_id: str, machine: str) -> Document:
        """Run the `onEach` steps of a successful run on a machine that it left out (stage 5). Safe to repeat.

        The answer has `existed` if the machine was added before, and `warnings` if a newer run has succeeded.
        """
        return self._http.ask("POST", f"{item_path(PATH, workflow_id)}/machines", {"machine": machine})

    def repeat_workflow(self, workflow_id: str, *, followers: bool = True) -> str:
        """Submit the same workflow again, and return its new id. Never sent twice."""
        body = {"all": True, "followers": followers}
        repeated = warn_of_mistakes(self._http.ask("POST", f"{item_path(PATH, workflow_id)}/retry", body, again=False))
        return str(repeated["workflowId"])

    def _submit_workflow(self, body: Document) -> Document:
        return warn_of_mistakes(self._http.ask("POST", PATH, body))


def last_to_end(steps: Sequence[Mapping[str, Any]]) -> str:
    """Return the id of a task that has not ended, and that no other such task needs; '' if all have ended.

    The workflow can't end before this task, so it is enough to wait for it and then look again.
    """
    left = [task for task in steps if not Status(task["status"]).final]
    needed = {name for task in left for name in task["needs"]}
    return next((str(task["taskId"]) for task in reversed(left) if task["name"] not in needed), "")


def awaited_task(steps: Sequence[Document], task_id: str) -> str:
    """Return the id of an unfinished step or item at the start of a step's needs, or else `task_id`."""
    left = {step["name"]: step for step in steps if not Status(step["status"]).final}
    step = next((step for name, step in left.items() if task_id.endswith(f".{name}")), None)
    if step is None:
        return task_id
    while needed := next((left.pop(name) for name in step["needs"] if name in left), None):
        step = needed
    items = (item for item in step.get("tasks") or () if not Status(item["status"]).final)
    return str(next(items, step)["taskId"])


def prefer_wait(left: float, *, minimal: bool = False) -> dict[str, str]:
    """Return the headers that let a request wait for up to `left` seconds. The API takes whole ones.

    With `minimal`, a workflow that is large or has not ended comes without its tasks.
    """
    wanted = [f"wait={int(min(left, LONGEST_WAIT))}"] if left >= 1 else []
    if minimal:
        wanted.append("return=minimal")
    return {"Prefer": ", ".join(wanted)} if wanted else {}


def rest_until(clock: Clock, moment: float) -> None:
    """Block until this monotonic time, unless it has passed."""
    if (left := moment - clock.monotonic()) > 0:
        clock.wait(threading.Event(), left)


def read_steps(http: Http, workflow_id: str) -> list[Document]:
    """Return the steps of a workflow."""
    return list(http.ask("GET", f"{item_path(PATH, workflow_id)}/steps")["steps"])


def went_well(step: Document) -> bool:
    """Return whether a step has ended, and leaves no failure to handle."""
    return bool(step["status"] == Status.SUCCESS or step.get("skipped") or step.get("failureAllowed"))
