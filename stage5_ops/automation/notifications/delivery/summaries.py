"""Chooses the messages that a summary reports, and those that it names."""

import re
from bisect import bisect_right
from collections import Counter
from collections.abc import Mapping, Sequence
from itertools import takewhile
from typing import Any

from common.features.notifications.receivers import MAIL
from stage5_ops.automation.notifications.delivery.lines import handler_warnings, message_lines, unlinked
from stage5_ops.automation.notifications.streaks import REMINDER, RUN, source_of

Body = Mapping[str, Any]

NAMED = 10
"""How many messages that are about no job or schedule a summary names. It only counts the others."""
STATES = ("failed", "recovered", "succeeded", "problem", "resolved")
"""Each of these events outdates the earlier ones about its subject."""
WORK = "work"
"""The key under which a body has StoredNotification.work. Webhooks don't get it."""
USUAL_BYTES = 2950
MOST_BYTES = {"discord": 1950, "wecom": 2000, MAIL: 100_000}
"""A message of this size is not cut (formats.py)."""


def summarize(bodies: Sequence[Body], form: str) -> Body:
    """Return the first message, combined with as many of the next ones as this form can show."""
    if bodies[0]["type"].startswith("system."):
        # The lists of one problem can fill a message, so a burst of problems would never be combined.
        return _combine(bodies)
    # A reminder is a summary itself, and would lose its rows.
    bodies = [bodies[0], *takewhile(lambda body: body["type"] != REMINDER, bodies[1:])]
    most = MOST_BYTES.get(form, USUAL_BYTES)
    further = bisect_right(range(2, len(bodies) + 1), most, key=lambda count: _size(_combine(bodies[:count])))
    return _combine(bodies[: 1 + further])


def _size(body: Body) -> int:
    """Return the bytes of a message with its link and the characters that chats add, in the longer language."""
    texts = ("\n".join(map(unlinked, message_lines(body, language))) for language in ("en", "zh-CN"))
    return len(body.get("url", "")) + max(len(text.encode(errors="replace")) + 3 * text.count("`") for text in texts)


def _combine(bodies: Sequence[Body]) -> Body:
    if len(bodies) == 1:
        return bodies[0]
    named = _named(bodies)
    combined = {"count": len(bodies) - 1, "named": [bodies[index] for index in named if index], "current": 0 in named}
    return {**bodies[0], "combined": combined}


def _named(bodies: Sequence[Body]) -> list[int]:
    """Return the indexes of the messages to name. An outdated one is named only for a skipped rollback or the like."""
    latest = {_subject(body) or index: index for index, body in enumerate(bodies)}
    # A job can succeed with thousands of parameters, so only its last success counts, and those after a failure.
    wanted = {latest[_subject(body) or index] for index, body in enumerate(bodies) if not _is_success(body)}
    wanted |= {*{source_of(body): index for index, body in enumerate(bodies) if _is_success(body)}.values()}
    named = {index for index in wanted.intersection(latest.values()) if _is_always_named(bodies[index])}
    named |= {index for index, body in enumerate(bodies) if handler_warnings(body)}
    # The title is about the first message, so its subject's last state is needed.
    named.add(latest[_subject(bodies[0]) or 0])
    counts = Counter(body["type"] for body in bodies)
    rare_first = sorted({*latest.values()} - named, key=lambda index: (counts[bodies[index]["type"]], index))
    return sorted([*named, *rare_first[:NAMED]])


def _is_success(body: Body) -> bool:
    return str(body["type"]).endswith(".succeeded")


def _is_always_named(body: Body) -> bool:
    return body["type"].endswith(".approval") or any(map(body["data"].get, ("run", "schedule", "scheduleId")))


def _subject(body: Body) -> str:
    """Return whose state a message reports; '' if it reports none.

    The runs of a schedule or job are one subject if they have the same parameters.
    """
    kind, _, event = body["type"].partition(".")
    data = body["data"]
    if event not in STATES:
        return ""
    about: str = data.get("problemId") or data.get(f"{kind}Id", "")
    work = body.get(WORK, "")
    run = data.get("run", "")
    if data.get("newestStatus"):
        return about
    if run and not work:
        # An earlier release has stored it, so its parameters are not known.
        return str(run)
    is_of_job = run and not RUN.fullmatch(about)
    series = re.sub(r"#\d+", "", run) if is_of_job else RUN.sub(r"\1\3", about)
    return f"{series} {work}"
