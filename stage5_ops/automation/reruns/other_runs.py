"""Says what other runs and people have done with the work of a run that somebody wants to continue."""

from common.text.phrases import phrase
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.base.runs import RunRef


def retry_objections(state: WorkState) -> list[str]:
    """Return at most one reason not to continue the run. A job with `repair: last` has no gate, and only gets this."""
    own = RunRef.parse(state["run"])
    if (done := state["doneBy"]) and RunRef.of(done) != own:
        return [phrase("other-run.done", "{} has done this work already", done["name"])]
    # A sync is meant to be repeated, but not during its repair.
    if (running := state["running"]) and RunRef.of(running) != own and (state["dated"] or state["open"]):
        return [phrase("other-run.running", "{} is doing this work", running["name"])]
    if closed := state["closed"]:
        return [phrase("other-run.closed", 'this work was closed with the note "{}"', closed["note"])]
    if other := state["partlyDoneBy"]:
        return [phrase("other-run.partial", "{} has done some steps of this work", other)]
    if state["reason"] == "unknown":
        return [phrase("other-run.unknown", "this work may be done already")]
    return []
