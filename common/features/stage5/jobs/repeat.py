"""Repeat: work that a start does a second time (stage5_ops/automation/jobs/repeats.py)."""

from collections.abc import Sequence
from typing import Literal, NotRequired, TypedDict

from common.text.phrases import Phrase, id_of, phrase, values_of

Place = Literal["job", "step", "follower"]
RepeatState = Literal["done", "running", "closed", "partly-done", "unknown"]


class Repeat(TypedDict):
    """Work of a job that another run has done or is doing, or that a person has closed."""

    jobId: str
    place: Place
    """Whether it is the work of the started job itself, of one of its steps, or of a follower."""
    step: str
    state: RepeatState
    run: str
    """The earlier run, like pay#4. Empty if the work was closed, or is unknown after a restore."""
    note: str
    """The note with which it was closed."""
    once: NotRequired[bool]
    """Whether its job has `once`, so that the work is skipped or refused, and not done twice."""
    onceNames: NotRequired[list[str]]
    """The parameters of the `once` that would prevent it."""


def as_started(repeat: Repeat) -> Repeat:
    """Return it for a run that was stored. If its own job has `once`, somebody has insisted on the repeat."""
    return repeat | {"once": False} if repeat.get("once") and repeat["place"] == "job" else repeat


def with_once_advice(text: Phrase, job_id: str, names: Sequence[str]) -> Phrase:
    """Append the line that the job needs, if there are `names` for it."""
    if not names:
        return text
    line = f"once: [{', '.join(names)}]"
    return phrase("repeat.advice", "{}. To prevent that, add `{}` to the job {}", text, line, job_id)


def without_once_advice(text: str) -> str:
    """Return the text for somebody who can't change the job."""
    return str(values_of(text)[0]) if id_of(text) == "repeat.advice" else text


def repeat_text(repeat: Repeat) -> Phrase:
    """Return the warning for people. It is about the run that starts."""
    subject = {
        "job": phrase("repeat.job", "this run"),
        "step": phrase("repeat.step", "the step {}", repeat["step"]),
        "follower": phrase("repeat.follower", "the follower {}", repeat["jobId"]),
    }[repeat["place"]]
    if repeat.get("once"):
        return _prevented(subject, repeat)
    return with_once_advice(_repeated(subject, repeat), repeat["jobId"], repeat.get("onceNames", ()))


def _prevented(subject: Phrase, repeat: Repeat) -> Phrase:
    if repeat["state"] == "closed":
        why = phrase("repeat.was-closed", "its work was closed with the note: {}", repeat["note"])
    elif repeat["state"] == "running":
        why = phrase("repeat.is-doing", "{} is doing its work", repeat["run"])
    else:
        why = phrase("repeat.has-done", "{} has done its work", repeat["run"])
    if repeat["place"] == "job":
        return phrase("repeat.refused", "{} starts only if an operator insists, because {}", subject, why)
    return phrase("repeat.skipped", "{} is skipped, because {}", subject, why)


def _repeated(subject: Phrase, repeat: Repeat) -> Phrase:
    if repeat["state"] == "closed":
        return phrase("repeat.closed", "{} does work that was closed with the note: {}", subject, repeat["note"])
    if repeat["state"] == "unknown":
        return phrase("repeat.unknown", "{} may repeat work that the old server did after the backup", subject)
    if repeat["state"] == "running":
        return phrase("repeat.running", "{} repeats the work of {}, which has not ended", subject, repeat["run"])
    if repeat["state"] == "partly-done":
        english = "{0} repeats the steps that have succeeded in {1}, which a retry of {1} would not"
        return phrase("repeat.partly-done", english, subject, repeat["run"])
    return phrase("repeat.done", "{} repeats the work of {}, which has succeeded", subject, repeat["run"])
