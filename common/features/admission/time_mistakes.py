"""Finds tasks that contradict their time limit or their start deadline."""

import math
import shlex
from collections.abc import Iterator

from common.clock import SystemClock
from common.domain.task import TaskSpec
from common.domain.task_fields import MAX_TIMEOUT
from common.domain.task_limits import DEFAULT_TIMEOUT, LONGEST_BACKOFF
from common.features.admission.mistake import Mistake, Path, unless_ignored
from common.text.durations import duration_text
from common.text.phrases import phrase
from common.text.syntax.ignores import Kind
from common.text.syntax.shell import CHECKED, shell_and_script
from common.text.syntax.waits import python_pause, shell_limit, shell_pause
from common.text.timestamps import to_seconds


def time_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield the mistakes of the task or step at `path`."""
    # Each submitted task is checked, so a plain one skips the calls.
    text = str(task.content)
    if "sleep" in text or "timeout" in text:
        yield from _timeout_mistakes(path, task)
    if task.retries and (task.start_by or task.start_within):
        yield from _deadline_mistakes(path, task)


def timeout_for(seconds: float) -> str:
    """Return a `timeout` for a task that waits so long. It leaves the default time for the task's other work."""
    return duration_text(math.ceil(min(seconds + DEFAULT_TIMEOUT, MAX_TIMEOUT)))


def _timeout_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield a mistake if the task's script expects more time than the task gets."""
    if task.timeout >= MAX_TIMEOUT:
        return
    pause, own_limit = _waits(task)
    # A short limit with a short pause is how people try out `timeout`.
    limit = max(task.timeout, DEFAULT_TIMEOUT)
    if pause >= limit or own_limit > limit:
        command = "sleep" if pause >= limit else "timeout"
        english = "the task is stopped after {}, before the time of its `{}` is over. Give the task `timeout: {}`"
        needed = timeout_for(max(pause, own_limit))
        warning = phrase("effect.long-wait", english, duration_text(task.timeout), command, needed)
        yield from unless_ignored(task, Kind.TIMEOUT, Mistake((*path, "content"), command, warning))


def _waits(task: TaskSpec) -> tuple[float, float]:
    """Return the seconds that the task sleeps, and those that it allows one of its commands."""
    if task.type == "PYTHON":
        return python_pause(str(task.content)[:CHECKED]), 0
    if task.type != "SHELL":
        return 0, 0
    shell, script = shell_and_script(task.content)
    if not shell and isinstance(task.content, list):
        script = shlex.join(word for word in (*task.content, *task.args) if isinstance(word, str))
    return shell_pause(script[:CHECKED]), shell_limit(script[:CHECKED])


def _deadline_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    """Yield a mistake if retries would start after the task's `startBy` or `startWithin`."""
    field = "startWithin"
    seconds = task.start_within or 0
    if task.start_by:
        field = "startBy"
        earliest = max(SystemClock().time() + task.delay, to_seconds(task.start_at) if task.start_at else 0)
        seconds = to_seconds(task.start_by) - earliest
    yield from late_retries((*path, field), task, seconds)


def late_retries(path: Path, task: TaskSpec, seconds: float) -> Iterator[Mistake]:
    """Yield a mistake if the delays of all retries pass the deadline at `path`, which is in so many seconds."""
    longest = task.max_retry_delay
    if longest is None:
        longest = max(task.retry_delay, LONGEST_BACKOFF)
    factor = 1 if task.backoff == "fixed" else 2
    total = sum(min(task.retry_delay * factor**failures, longest) for failures in range(task.retries))
    if not 0 < seconds < total:
        return
    english = (
        "counts only for the first attempt. The retries wait {} in total, and start even after this deadline. "
        "Lower `retries` or `retryDelay`"
    )
    warning = phrase("effect.late-retry", english, duration_text(math.ceil(total)))
    yield from unless_ignored(task, Kind.TIMEOUT, Mistake(path, path[-1], warning))
