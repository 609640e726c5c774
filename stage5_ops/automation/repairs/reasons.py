"""Why a repair waits with some work, or leaves it out."""

from collections.abc import Iterator

from common.text.phrases import phrase
from stage5_ops.automation.open_work.model import OpenWork, WorkState, is_certain, superseded_advice, unknown_cause
from stage5_ops.automation.repairs.documents import RepairReason


def reason(code: str, subject: str = "") -> RepairReason:
    """Return the reason with this code. `subject` is the run, job or repair that it is about, or a refusal's text."""
    texts = {
        "refused": subject,
        "superseded": subject,
        "overtaken": phrase("repairs.overtaken", "{} has succeeded since the plan was shown", subject),
        "cancelled": phrase("repairs.cancelled", "its run was cancelled"),
        "missed": phrase("repairs.missed", "its time was missed"),
        "schedule-paused": phrase("repairs.schedule-paused", "its schedule was paused"),
        "schedule-changed": phrase("repairs.schedule-changed", "its schedule was changed before it had a run"),
        "not-started": phrase("repairs.not-started", "the job that it follows did not start it"),
        "outdated": phrase("repairs.input-redone", "it is done, but one of its inputs was redone since"),
        "unknown": subject,
        "lacks-input": phrase("repairs.lacks-input", "its input {} is not done", subject),
        "blocked": phrase("repairs.blocked", "it starts by itself when its inputs are done"),
        "due": phrase("repairs.due", "its schedule is about to start it"),
        "work-changed": phrase("repairs.work-changed", "its state has changed since the plan was shown"),
        "refused-alike": phrase("repairs.refused-alike", "refused for the same reason as earlier work of this job"),
        "busy": phrase("repairs.busy", "waits for the end of {}", subject),
        "regular-time": phrase("repairs.regular-time", "waits for a regular run of its schedule, which goes first"),
        "follower": phrase("repairs.follower", "waits for its follower {}", subject),
        "full": phrase("flow.full", "too many tasks wait"),
        "running": phrase("repairs.running", "{} is doing this work", subject),
        "done": phrase("repairs.done", "done by {}", subject),
        "partly-done": phrase("repairs.partly-done", "{0} has done some of its steps; retry {0} instead", subject),
        "closed": phrase("repairs.closed", "closed with the note: {}", subject),
        "settled": phrase("repairs.settled", "it was done or closed meanwhile"),
        "same": phrase("repairs.same", "the same work as {}", subject),
        "in-repair": phrase("repairs.in-repair", "it waits in the repair {}", subject),
        "not-open": phrase("repairs.not-open", "it is not open work of a schedule; retry it by itself if you need it"),
        "gone": phrase("repairs.gone", "it has no run to retry, and its schedule can't start it again; close the work"),
        "early": phrase("repairs.early", "its time has not come yet"),
        "removed": phrase("repairs.removed", "its job or schedule was removed; add that again, or close the work"),
        "follows": phrase("repairs.follows", "the repair of {} starts it as a follower", subject),
        "failed-again": phrase("repairs.failed-again", "it has failed again since the plan was shown"),
        "changed": phrase("repairs.changed", "its job or schedule was changed since the plan was shown"),
        "earlier-failed": phrase(
            "repairs.earlier-failed",
            "earlier work of this job did not succeed; fix or close that work, and start another repair",
        ),
        "not-retried": phrase("repairs.not-retried", "its retry was refused; retry it by itself to see why"),
        "paused": phrase("pauses.no-repair", "its job is paused; repair it after the pause"),
        "stopped": phrase("repairs.stopped", "the repair was stopped"),
        "no-access": phrase(
            "repairs.no-access",
            "the repair was stopped, because {}. The work stays open; start another repair",
            subject,
        ),
    }
    return RepairReason(code=code, text=texts[code])


def why_uncertain(work: OpenWork) -> RepairReason:
    """Return why work runs only if a person chooses it."""
    if work["reason"] == "unknown":
        return reason("unknown", unknown_cause(work))
    return reason(work["reason"], superseded_advice(work) if work["supersededBy"] else "")


def notes_on_doubts(work: OpenWork) -> Iterator[str]:
    """Yield why a person had to choose work that will run."""
    if work.get("otherSuccess"):
        yield from notes_on_other_success(work)
    elif not is_certain(work):
        yield phrase("repairs.chosen", "Chosen, although {}", why_uncertain(work)["text"])


def notes_on_other_success(work: OpenWork) -> Iterator[str]:
    """Yield the run that may have done this work, if any."""
    if other := work.get("otherSuccess"):
        english = "{} succeeded for this day with other values. Check whether that was the same work."
        yield phrase("repairs.other-values", english, other)


def why_not_open(state: WorkState | None) -> RepairReason:
    """Return why a repair does not take a run that a person has named."""
    if state and state["doneBy"]:
        return reason("done", state["doneBy"]["name"])
    if state and state["closed"]:
        return reason("closed", state["closed"]["note"])
    return reason("not-open")
