"""The one list of checks for valid tasks. Workflows, schedules and jobs add theirs in their `mistakes.py`.

The admission refuses each Mistake (see refusal.py), and every entry point shows each Advice as a warning.
"""

import re
from collections.abc import Collection, Iterable, Iterator
from itertools import islice

from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import field_mistakes
from common.features.admission.hidden_values import hidden_values
from common.features.admission.http_mistakes import http_mistakes
from common.features.admission.mistake import MOST, Mistake, Path
from common.features.admission.shell_mistakes import shell_mistakes
from common.features.admission.variable_mistakes import variable_mistakes
from common.features.admission.variables import When
from common.text.phrases import phrase

_FUNCTION = re.compile(r"[^\W\d][\w.]{0,200}:[^\W\d][\w.]{0,200}")


def mistakes_of_task(
    task: TaskSpec, path: Path = (), around: Collection[When] = (), parameters: Collection[str] = ()
) -> Iterator[Mistake]:
    """Yield the mistakes of one task. `around` says which variables its workflow, schedule or job may set.

    `parameters` are those of its job.
    """
    yield from hidden_values(path, task)
    yield from field_mistakes(path, task)
    yield from shell_mistakes(path, task)
    yield from variable_mistakes(path, task, around)
    if task.http:
        yield from http_mistakes((*path, "http"), task, around, parameters)
    if warning := function_warning(task):
        yield Mistake((*path, "content"), str(task.content).strip(), warning)


def function_warning(task: TaskSpec) -> str:
    """Return a warning if the task's shell command looks like MODULE:FUNCTION; otherwise ''."""
    if task.type != "SHELL" or not isinstance(task.content, str) or not _FUNCTION.fullmatch(task.content.strip()):
        return ""
    english = "{} will run as a shell command. If it is a Python function, add {}"
    return phrase("job.function", english, task.content.strip(), "`type: CALL` (--type CALL)")


def as_warnings(mistakes: Iterable[Mistake]) -> list[str]:
    """Return the first messages. For a write that was accepted, they are advice, or it has changed nothing."""
    return list({mistake.message: None for mistake in islice(mistakes, MOST)})
