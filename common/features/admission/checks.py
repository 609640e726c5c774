"""The one list of checks for valid tasks. Workflows, schedules and jobs add theirs in their `mistakes.py`. Internal.

Every way in shows these mistakes as warnings. The admission refuses the certain ones in new input.
"""

import re
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from itertools import islice

from common.domain.errors import Rejected
from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import field_mistakes
from common.features.admission.mistake import Mistake, Path
from common.features.admission.shell_mistakes import shell_mistakes
from common.text.phrases import phrase

MOST = 20
_FUNCTION = re.compile(r"[^\W\d][\w.]{0,200}:[^\W\d][\w.]{0,200}")


def mistakes_of_task(task: TaskSpec, path: Path = ()) -> Iterator[Mistake]:
    """Yield the mistakes that a task has by itself, wherever it is defined."""
    yield from field_mistakes(path, task)
    yield from shell_mistakes(path, task)
    if warning := function_warning(task):
        yield Mistake((*path, "content"), str(task.content).strip(), warning)


def function_warning(task: TaskSpec) -> str:
    """Return a warning if the task's shell command looks like MODULE:FUNCTION; otherwise ''."""
    if task.type != "SHELL" or not isinstance(task.content, str) or not _FUNCTION.fullmatch(task.content.strip()):
        return ""
    english = "{} will run as a shell command. If it is a Python function, add {}"
    return phrase("job.function", english, task.content.strip(), "`type: CALL` (--type CALL)")


def as_warnings(mistakes: Iterable[Mistake]) -> list[str]:
    """Return the messages of the first mistakes."""
    return list({mistake.message: None for mistake in islice(mistakes, MOST)})


def refuse_certain(
    mistakes: Iterable[Mistake], refusal: type[Rejected], stored: Callable[[], Iterable[Mistake]] = tuple
) -> None:
    """Raise `refusal` for the first certain mistake that is new. `stored` returns those of the stored definition."""
    if certain := [mistake for mistake in mistakes if mistake.certain]:
        known = set()
        # The stored definition may be damaged.
        with suppress(Rejected):
            known = set(stored())
        if new := [mistake for mistake in certain if mistake not in known]:
            raise refusal(new[0].message)


def refuse_unless_repeated(
    mistakes: Iterable[Mistake], refusal: type[Rejected], id_taken: Callable[[], object]
) -> None:
    """Refuse a certain mistake, unless the id is taken: an older version may have accepted the same request."""
    if (certain := [mistake for mistake in mistakes if mistake.certain]) and not id_taken():
        raise refusal(certain[0].message)
