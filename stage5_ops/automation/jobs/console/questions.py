"""Asks before a click repeats work (jobs/repeats.py).

Each `ask_` function returns the page with the question, or None if the click may go ahead. If the state of the work
can't be read, it raises Unavailable, so that nothing starts.

If the job has `once`, the store refuses the start. An operator gets the same question, and a yes to it insists.
"""

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any

from flask import Response, request

from common.domain.errors import AlreadyDone
from common.features.stage5.jobs.once import obstacle_of
from common.features.stage5.jobs.repeat import repeat_text
from common.service import stage5
from stage5_ops.automation.jobs.console.form_work import CheckedWork
from stage5_ops.automation.open_work.console.questions import is_confirmed, needs_no_retry, work_of_runs
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.base.runs import RunRef
from stage5_ops.console.page_request import PageRequest

Handler = Callable[[PageRequest], Response]


def wants_followers() -> bool:
    """Return False if the form has the tick for a start without followers."""
    return request.form.get("followers") != "no"


def ask_before_retry(visit: PageRequest, run: RunRef) -> Response | None:
    """Ask before the retry of a run, or of one of its steps."""
    state = None if is_confirmed() else work_of_runs(visit, [run]).get(run)
    if not state:
        return None
    warnings = retry_warnings(visit, [RunRef.parse(state["run"])])
    return _question(visit, state, run.page, *warnings.values()) if warnings else None


def retry_warnings(visit: PageRequest, runs: Sequence[RunRef]) -> dict[RunRef, list[str]]:
    """Return the warnings of those of these runs whose retry has any."""
    if not visit.may("operator"):
        return {}
    operations = stage5.operations(visit.context.service)
    found: dict[RunRef, list[str]] = {}
    for kind, check in (("task", operations.check_tasks), ("workflow", operations.check_workflows)):
        refs = {run.id: run for run in runs if run.kind == kind}
        checks = check(list(refs), wants_followers()) if refs else []
        found |= {refs[checked["id"]]: checked["warnings"] for checked in checks if checked["warnings"]}
    return found


def ask_before_work(visit: PageRequest, work: CheckedWork | None, back: str, *, offer: bool = False) -> Response | None:
    """Ask before a new run of this work. With `offer`, the person can still leave out the followers."""
    if not work or is_confirmed():
        return None
    if is_refused(work) and not visit.may("operator"):
        return None
    if work["repeats"]:
        return _question(visit, work, back, list(map(repeat_text, work["repeats"])), offer=offer)
    return None


def is_refused(state: WorkState) -> bool:
    """Return whether `once` keeps a person from starting this work."""
    return state["once"] and (needs_no_retry(state) or state["reason"] == "unknown")


def operator_may_insist(start: Handler) -> Handler:
    """Wrap a handler that starts or retries a run. If `once` refuses that, an operator is asked, and can insist."""

    @wraps(start)
    def handle(visit: PageRequest) -> Response:
        try:
            return start(visit)
        except AlreadyDone as refusal:
            if not visit.may("operator"):
                raise
            obstacle = obstacle_of(refusal)
            # A yes to a question about something else, like a follower, does not insist.
            if request.form.get("again") != obstacle.work_id:
                back = RunRef.parse(obstacle.run).page if obstacle.run else f"/jobs/{obstacle.job_id}"
                return _page(
                    visit, job_id=obstacle.job_id, back=back, warnings=refusal.args[:1], again=obstacle.work_id
                )
            reason = str(refusal)
        StoreOpenWork.on(visit.context.service).allow_again(obstacle.job_id, obstacle.work_id, visit.by, reason)
        return start(visit)

    return handle


def _question(
    visit: PageRequest, state: WorkState, back: str, warnings: Sequence[str], *, offer: bool = True
) -> Response:
    again = state["workId"] if is_refused(state) else ""
    return _page(visit, job_id=state["jobId"], state=state, back=back, warnings=warnings, offer=offer, again=again)


def _page(visit: PageRequest, *, state: WorkState | None = None, offer: bool = False, **shown: Any) -> Response:
    """Show the question. Its form sends this request again. With `offer`, it has its own field for the followers."""
    own = ("form_key", "confirmed", "again", *(["followers"] if offer else []))
    return visit.page(
        "repeat-question.html",
        live=False,
        state=state,
        action=request.path,
        fields=[field for field in request.form.items(multi=True) if field[0] not in own],
        offer=offer,
        followed=wants_followers(),
        **shown,
    )
