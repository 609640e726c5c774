"""Replaces the internal names of people and processes by those that users know."""

import re
from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from common.text.phrases import Phrase, find_phrase, values_of

if TYPE_CHECKING:
    from stage5_ops.console.catalogue import Catalogue

_ALTERNATIVE = re.compile(r" or (?:of )?the task-managers\b")
"""As in "read the log of the server or of the task-managers"."""
_MANAGER = re.compile(r"\b(a|all|another|each|its|no|older|the|this) task-manager(?=s?(?![\w-]))", re.IGNORECASE)
"""Without such a word before it, it may be the name of a job."""
_ABOUT_A_PERSON = (
    "approval.rejected",
    "approval.both",
    "approval.was-approved",
    "approval.was-rejected",
    "stored.rejected",
)
"""The phrases whose first value is a caller."""
_ABOUT_AN_OUTAGE = ("access.unchecked", "no-manager")
"""The phrases whose value is another error of dts."""
_ABOUT_A_JOB = ("found.late-job", "found.follower", "found.hook")
"""The summaries of problems whose first value is a job's id."""


def caller_name(by: str | None, words: Catalogue) -> str:
    """Return `admin` for `vm/admin`, and words for a schedule or a webhook.

    The hash in a name like `alice~3f9a1c0b2d4e5f60` stays, because people may be able to choose the part before it.
    """
    name = _without_server(by or "")
    if name.startswith("schedule:"):
        return words("caller.schedule", name=name.removeprefix("schedule:"))
    if name.startswith("hook:"):
        return words("caller.hook", name=name.removeprefix("hook:"))
    return name


def with_known_names(shown: str, message: str) -> str:
    """Return `shown`, which is `message` in some language, with people's names and with "server" for "task-manager"."""
    if (found := find_phrase(message, *_ABOUT_A_PERSON)) and found.values:
        by = str(found.values[0])
        shown = shown.replace(by, _without_server(by))
    if any(map(_MANAGER.search, _plain_values(message))) and not find_phrase(message, *_ABOUT_AN_OUTAGE):
        # Values may come from users, whose words must stay.
        return shown
    return _MANAGER.sub(r"\1 server", _ALTERNATIVE.sub("", shown))


def with_job_title(summary: str, title_of: Callable[[str], str]) -> str:
    """Return the summary of a problem with the title of its job in place of the id."""
    if not (isinstance(summary, Phrase) and summary.id in _ABOUT_A_JOB and summary.values):
        return summary
    job_id, *others = summary.values
    title = title_of(job_id)
    return Phrase(summary.replace(f"job {job_id}", f"job {title}", 1), summary.id, title, *others)


def _plain_values(message: str) -> Iterator[str]:
    for value in values_of(message):
        if isinstance(value, Phrase):
            yield from _plain_values(value)
        else:
            yield str(value)


def _without_server(by: str) -> str:
    return by.partition("/")[2] or by
