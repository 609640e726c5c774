"""Words the warnings about a retry for the page of a run, where nobody has asked for one yet."""

from collections.abc import Sequence

from common.text.phrases import Phrase, find_phrase, phrase


def before_retry(warnings: Sequence[str]) -> list[str]:
    """Return the warnings as what a retry would do, with at most one tip about `once`."""
    has_tip = any(find_phrase(warning, "repairs.use-once") for warning in warnings)
    worded = []
    for warning in warnings:
        text = warning
        if tip := find_phrase(text, "repeat.advice"):
            text = _replaced(text, tip, tip.values[0]) if has_tip else text
            has_tip = True
        if repeat := find_phrase(text, "repeat.done", "repeat.running"):
            text = _replaced(text, repeat, _conditional(repeat))
        worded.append(text)
    return worded


def _conditional(repeat: Phrase) -> Phrase:
    subject, run = repeat.values
    if repeat.id == "repeat.running":
        english = "on a retry, {} would repeat the work of {}, which has not ended"
        return phrase("repeat.would-running", english, subject, run)
    english = "on a retry, {} would repeat the work of {}, which has succeeded"
    return phrase("repeat.would-done", english, subject, run)


def _replaced(text: str, old: Phrase, new: str) -> str:
    """Replace a phrase at any depth of a message, which can then still be translated."""
    if text == old:
        return new
    if not isinstance(text, Phrase):
        return text
    return Phrase(text.replace(old, new), text.id, *(_replaced(value, old, new) for value in text.values))
