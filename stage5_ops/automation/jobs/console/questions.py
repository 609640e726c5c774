"""The question "Do this work again?".

If the gate refuses a start or a retry, an operator gets this question, and a yes to it insists. A retry is also
checked beforehand, because a job with `repair: last` has no gate.
"""

from collections.abc import Callable, Sequence
from functools import wraps
from typing import Any

from flask import Response, request

from common.domain.errors import AlreadyDone
from common.features.stage5.jobs.once import obstacle_of
from common.service import stage5
from stage5_ops.automation.open_work.console.questions import is_confirmed, needs_no_retry, work_of_runs
from stage5_ops.automation.open_work.operations import StoreOpenWork
from stage5_ops.base.runs import RunRef
from stage5_ops.console.page_request import PageRequest
from stage5_ops.console.security import safe_return_path

Handler = Callable[[PageRequest], Response]


def wants_followers() -> bool:
    """Return False if the form has the tick for a start without followers."""
    return request.form.get("followers") != "no"


def ask_before_retry(visit: PageRequest, run: RunRef, **shown: Any) -> Response | None:
    """Return the question before the retry of a run or a step, or None if it may go ahead. Raises Unavailable.

    `shown` has further values for the page.
    """
    state = None if is_confirmed() else work_of_runs(visit, [run]).get(run)
    if not state:
        return None
    whole = RunRef.parse(state["run"])
    warnings = retry_warnings(visit, [whole]).get(whole)
    if not warnings:
        return None
    may_be_done = needs_no_retry(state) or state["reason"] == "unknown" or state["partlyDoneBy"]
    again = state["workId"] if state["dated"] and may_be_done else ""
    return _question(visit, state["jobId"], back=run.page, warnings=warnings, again=again, state=state, **shown)


def retry_warnings(visit: PageRequest, runs: Sequence[RunRef]) -> dict[RunRef, list[str]]:
    """Return the warnings of those of these runs whose retry has any."""
    if not visit.may("operator"):
        return {}
    operations = stage5.operations(visit.context.service)
    found: dict[RunRef, list[str]] = {}
    for kind, check in (("task", operations.check_tasks), ("workflow", operations.check_workflows)):
        refs = {run.id: run for run in runs if run.kind == kind}
        checks = check(list(refs)) if refs else []
        found |= {refs[checked["id"]]: checked["warnings"] for checked in checks if checked["warnings"]}
    return found


def operator_may_insist(start: Handler) -> Handler:
    """Wrap a handler that starts or retries a run. If the gate refuses that, an operator is asked, and can insist."""

    @wraps(start)
    def handle(visit: PageRequest) -> Response:
        try:
            return start(visit)
        except AlreadyDone as refusal:
            if not visit.may("operator"):
                raise
            obstacle = obstacle_of(refusal)
            # A yes to a question about something else, like a pause, does not insist.
            if request.form.get("again") != obstacle.work_id:
                return _ask_to_insist(visit, refusal)
            reason = str(refusal)
        StoreOpenWork.on(visit.context.service).allow_again(obstacle.job_id, obstacle.work_id, visit.by, reason)
        return start(visit)

    return handle


def _ask_to_insist(visit: PageRequest, refusal: AlreadyDone) -> Response:
    obstacle = obstacle_of(refusal)
    return _question(
        visit,
        obstacle.job_id,
        # The path of an action is that of its page and a verb.
        back=safe_return_path(request.form.get("back", request.path.rpartition("/")[0])),
        warnings=[str(refusal)],
        again=obstacle.work_id,
        obstacle=obstacle,
        other_page=RunRef.parse(obstacle.run).page if obstacle.run else "",
    )


def _question(visit: PageRequest, job_id: str, **shown: Any) -> Response:
    """Show the question. Its form sends this request again, and has its own field for the followers."""
    # The run of a schedule always starts its followers.
    offer = "schedule_id" not in visit.path
    own = ("form_key", "confirmed", "again", "followers")
    return visit.page(
        "repeat-question.html",
        live=False,
        job_id=job_id,
        action=request.path,
        fields=[field for field in request.form.items(multi=True) if field[0] not in own],
        offer=offer,
        followed=wants_followers(),
        **shown,
    )
