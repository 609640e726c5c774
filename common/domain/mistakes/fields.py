"""Finds fields of tasks and steps that do nothing, or not what their names say. Internal."""

import re
from collections.abc import Iterator, Mapping
from difflib import get_close_matches

from common.domain.mistakes.mistake import COMMENT, Mistake, Path
from common.domain.phrases import phrase
from common.domain.task import TaskSpec

_LAST_COMMENT = re.compile(r"""^([^'"#\n]*+)(?<!\S)#.*""", re.MULTILINE)
"""A comment that follows a command without quotes, or stands alone."""
_SELECTOR = re.compile(r"[*?|]|&&|^[!^~<>]|[!<>]$|:[!&]|\[\w+[-:]\w+\]|^not ")
_USES_RETURN = re.compile(r"""(?<!\\)\$(?:TASK_RETURN\b|\{TASK_RETURN\})|environ\[["']TASK_RETURN["']""")
_RETURNS_NUL = re.compile(r"(?:-print0|--null|--zero| -z)\b[^\n|;&]{0,200}>\W{1,5}TASK_RETURN")
_CHECKS_RETURN = re.compile(r"""TASK_RETURN(?::?[-+=]|["'] in |"? \])|-[nzv] "?\$?\{?TASK_RETURN""")
_STRATEGIES = ("random", "round-robin", "least-load", "weighted", "consistent-hash", "label-match")
"""The built-in strategies. Only schedulers know the custom ones."""


def field_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield the mistakes in the fields of the task or step at `path`."""
    if warning := return_warning(task):
        yield Mistake((*path, "content"), "TASK_RETURN", warning)
    if task.returns == "lines" and _RETURNS_NUL.search(COMMENT.sub("", str(task.content))):
        english = "`returns: lines` fails on NUL characters; write one item on each line, like `find -print`"
        yield Mistake((*path, "content"), "TASK_RETURN", phrase("job.nul-lines", english))
    if warning := strategy_warning(task):
        yield Mistake((*path, "strategy"), task.strategy, warning)
    yield from label_mistakes((*path, "labels"), task.labels)


def return_warning(task: TaskSpec) -> str:
    """Return a warning if a script relies on $TASK_RETURN, which it does not get; otherwise ''."""
    script = task.content if isinstance(task.content, str) else " ".join(task.content)
    if task.returns or "TASK_RETURN" not in script or "TASK_RETURN" in task.env:
        return ""
    if not _USES_RETURN.search(_LAST_COMMENT.sub(r"\1", script)) or _CHECKS_RETURN.search(script):
        return ""
    english = "$TASK_RETURN is set only for a task with `returns`; set `returns` to json, text or lines"
    return phrase("job.no-returns", english)


def strategy_warning(task: TaskSpec) -> str:
    """Return a warning if the task's strategy looks like a misspelt built-in one; otherwise ''."""
    if not task.strategy or task.strategy in _STRATEGIES:
        return ""
    written = re.sub(r"[._-]", "", task.strategy)
    names = {name.replace("-", ""): name for name in _STRATEGIES}
    near = get_close_matches(written, names, n=1, cutoff=0.83)
    # A built-in name with an addition, like round-robin2, is probably a custom strategy. least-loaded is a mistake.
    if not near or (near[0] in written and written.removeprefix(near[0]) not in ("", "ed", "ing")):
        return ""
    english = "asks for {} (did you mean {}?). Unless that is a custom strategy, the scheduler uses its default one"
    return phrase("warning.strategy", english, task.strategy, names[near[0]])


def label_mistakes(path: Path, labels: Mapping[str, str]) -> Iterator[Mistake]:
    """Yield the names and values that other tools would read as a pattern or a negation."""
    english = (
        "{} is compared as plain text, without patterns or negation, so probably no agent matches it. "
        "Give the agents that you mean a common label, and write that in `labels`"
    )
    for text in filter(_SELECTOR.search, (*labels, *labels.values())):
        yield Mistake(path, text, phrase("job.selector", english, repr(text[:200])))
