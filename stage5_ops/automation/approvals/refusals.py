"""Why a caller can't decide on a request, in words. The script `decide` has the last word."""

from dataclasses import dataclass

from common.features.stage5.jobs.approval import APPROVED, EXPIRED, LATER, REJECTED, WAITING
from common.text.phrases import phrase
from stage5_ops.access.login.identity import caller_id
from stage5_ops.automation.approvals.answers import RequestDocument

OWN, EXPIRED_CODE, CLOSED, FORBIDDEN = "OWN_APPROVAL", "APPROVAL_EXPIRED", "NOT_WAITING", "FORBIDDEN"
"""The codes of the API's problems, which the audit log has, too."""


@dataclass(frozen=True, slots=True)
class Refusal:
    """The code of a problem, and a text that says what to do."""

    code: str
    detail: str


NOT_NEEDED = Refusal(CLOSED, phrase("approval.not-needed", "it needs no approval"))
BY_ANSWER = {
    "OWN": Refusal(
        OWN,
        phrase(
            "approval.own",
            "you have started, scheduled or retried this run, so another person must decide. You can cancel it",
        ),
    ),
    "AUTHOR": Refusal(
        OWN,
        phrase(
            "approval.author",
            "you have written a job or the workflow of this run, so another operator or an admin must decide",
        ),
    ),
    "ROLE": Refusal(FORBIDDEN, phrase("approval.role", "only an admin may decide on this run")),
    "ANONYMOUS": Refusal(
        FORBIDDEN,
        phrase(
            "approval.anonymous",
            "dts can't check whether you started this run, because this API requires no tokens. "
            "Use `dts server`, or set DTS_API_TOKENS",
        ),
    ),
    "RENEWED": Refusal(
        CLOSED, phrase("approval.renewed", "it was retried since you looked at it; look at the new request first")
    ),
}
"""For the answers of the script."""


def refusal_for(request: RequestDocument, by: str, *, admin: bool) -> Refusal | None:
    """Return why this caller can't decide on the request now, or None."""
    if request["state"] != WAITING:
        return closed(request)
    if "/" not in by:
        return BY_ANSWER["ANONYMOUS"]
    if caller_id(by) in map(caller_id, request["requestedBy"]):
        return own(request)
    if admin:
        return None
    if request["role"] != "operator":
        return BY_ANSWER["ROLE"]
    if caller_id(by) in map(caller_id, request["writtenBy"]):
        return BY_ANSWER["AUTHOR"]
    return None


def own(request: RequestDocument) -> Refusal:
    """Return the refusal for somebody who has asked for the run. If two have, say how they can go on."""
    if "/" not in request["startedBy"] or len(set(map(caller_id, request["requestedBy"]))) < 2:
        return BY_ANSWER["OWN"]
    english = (
        "you have started or retried this run, and no earlier approval lets you decide, so another person must decide. "
        "If {} cancels the waiting tasks and retries the run, those who retried it before can decide"
    )
    return Refusal(OWN, phrase("approval.both", english, request["startedBy"]))


def closed(request: RequestDocument) -> Refusal:
    """Return the refusal for a request that is not open."""
    state, who = request["state"], request["decidedBy"] or ""
    if state == EXPIRED:
        english = "nobody approved it by {}, so it has failed. A retry asks for a new approval"
        return Refusal(EXPIRED_CODE, phrase("approval.too-late", english, request["until"] or ""))
    texts = {
        APPROVED: phrase("approval.was-approved", "{} has approved it already", who),
        REJECTED: phrase("approval.was-rejected", "{} has rejected it. A retry asks for a new approval", who),
        LATER: phrase("approval.later", "it waits for other tasks; the approval is asked for when they have ended"),
        WAITING: BY_ANSWER["RENEWED"].detail,
    }
    return Refusal(CLOSED, texts.get(state) or phrase("approval.withdrawn", "it has ended without a decision"))


def several(task_ids: list[str]) -> Refusal:
    """Return the refusal for a workflow that has several open requests."""
    english = "several tasks of this workflow wait for approval; name one: {}"
    return Refusal(CLOSED, phrase("approval.several", english, ", ".join(task_ids[:20])))
