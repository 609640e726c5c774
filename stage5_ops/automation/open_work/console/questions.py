"""Asks before a click repeats work that is done, under way or closed. Internal.

Each `ask_` function returns the page with the question, or None if the click may go ahead. If the state of the work
can't be read, it raises Unavailable, so that nothing starts.
"""

from collections.abc import Sequence
from contextlib import suppress

from flask import Response, request

from common.domain.errors import UnknownMethod
from common.service import stage5
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.base.runs import RunRef
from stage5_ops.console.page_request import PageRequest


def is_confirmed() -> bool:
    """Return whether this request answers a question with yes."""
    return request.form.get("confirmed") == "yes"


def work_of_runs(visit: PageRequest, runs: Sequence[RunRef]) -> dict[RunRef, WorkState]:
    """Return the state of the work of these runs. Leaves out those that do it or have done it themselves."""
    found: dict[str, WorkState] = {}
    # Task-managers of an earlier version know no work.
    with suppress(UnknownMethod):
        found = StoreOpenWork.on(visit.context.service).done_by([run.member for run in runs]) if runs else {}
    return {RunRef.parse(member): state for member, state in found.items() if not _is_by_itself(state)}


def _is_by_itself(state: WorkState) -> bool:
    run = state["doneBy"] or state["running"]
    return run is not None and RunRef.of(run).member == state["run"]


def needs_no_retry(state: WorkState) -> bool:
    """Return whether work is done, under way or closed."""
    return bool(state["doneBy"] or state["running"] or state["closed"])


def ask_before_retry(visit: PageRequest, run: RunRef) -> Response | None:
    """Ask before the retry of a run, or of one of its steps."""
    state = None if is_confirmed() else work_of_runs(visit, [run]).get(run)
    if not state:
        return None
    if needs_no_retry(state):
        return _question(visit, state, run.page)
    warnings = retry_warnings(visit, RunRef.parse(state["run"]))
    return _question(visit, state, run.page, warnings) if warnings else None


def retry_warnings(visit: PageRequest, run: RunRef) -> list[str]:
    """Return which work the retry of this run would repeat, also in its steps and followers."""
    if not visit.may("operator"):
        return []
    operations = stage5.operations(visit.context.service)
    checks = operations.check_workflows([run.id]) if run.kind == "workflow" else operations.check_tasks([run.id])
    return [warning for check in checks for warning in check["warnings"]]


def ask_before_work(
    visit: PageRequest, state: WorkState | None, back: str, *, has_steps: bool = False
) -> Response | None:
    """Ask before a new run of this work. Work without a date is meant to be repeated, except during its repair."""
    if not state or is_confirmed():
        return None
    if has_steps and state["dated"] and state["open"] and not state["leftOutByPause"]:
        return _question(visit, state, back, [visit.words("work.all-steps")])
    repeats = needs_no_retry(state) if state["dated"] else state["open"] and state["running"]
    return _question(visit, state, back) if repeats else None


def _question(visit: PageRequest, state: WorkState, back: str, warnings: Sequence[str] = ()) -> Response:
    fields = [field for field in request.form.items(multi=True) if field[0] not in ("form_key", "confirmed")]
    return visit.page(
        "work-question.html", live=False, state=state, back=back, action=request.path, fields=fields, warnings=warnings
    )
