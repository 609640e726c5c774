"""Finds commands that rely on TASK_SCHEDULED_AT, which only the runs of a schedule have. Internal."""

import re

from common.domain.task import TaskSpec
from common.features.admission.mistake import COMMENT
from common.features.schedules.runs import SCHEDULED_AT
from stage5_ops.automation.jobs.parameter_uses import script_and_words

_READS = {
    "SHELL": rf"""(?<!\\)\$(?:{SCHEDULED_AT}\b|\{{{SCHEDULED_AT}\b(?!:?[+?=]|:?-(?!["']{{0,2}}\}})))""",
    "PYTHON": rf"""(?:environ\.get|getenv)\(["']{SCHEDULED_AT}["'](?:, ?["']{{2}})?\)(?! or\b)""",
}
"""The ways to read it that neither fail nor have a default."""
_GUARDS = {
    "SHELL": (
        r"\$\{NAME:?[?=]"
        r"""|(?:-[nz]|\[|\btest|\bcase) "?x?\$\{?NAME(?::?-|:?\+\w{1,9})?\}?"?(?:[ ;\n]|$)"""
        rf"|\b{SCHEDULED_AT}="
    ),
    "PYTHON": r"\b(?:if|assert) [^\n]{0,80}?\bNAME\b|\bNAME or\b",
}
"""How a script deals with an empty variable NAME."""
_COPY = re.compile(rf"\b(\w{{1,80}}+) ?= ?[^\s;]{{0,20}}?{SCHEDULED_AT}\b")
_MOST_COPIES = 20


def relies_on_scheduled_time(task: TaskSpec) -> bool:
    """Return whether the task's `content` reads the variable, and would go on with an empty value."""
    if task.type not in _READS or SCHEDULED_AT in task.env or SCHEDULED_AT not in str(task.content):
        return False
    script = COMMENT.sub("", script_and_words(task)[0])
    if not re.search(_READS[task.type], script):
        return False
    copies = _COPY.findall(script)[:_MOST_COPIES]
    if any(re.search(rf'\b{name}="?\$\{{{name}:-[^}}]', script) for name in copies):
        return False
    names = "|".join([SCHEDULED_AT, *copies])
    return not re.search(_GUARDS[task.type].replace("NAME", f"(?:{names})"), script)
