"""Limits and rules of tasks that servers, agents and the client share.

Like outcomes.py, which imports it, it needs only the standard library of CPython 3.9.
"""

import builtins

LARGEST_VALUE = 65_536
"""The largest value that a function may return, in bytes of JSON."""
WITH_RETURNS = 4 * 1_048_576
"""The same for a task with `returns`."""
LONGEST_RETRY_AFTER = 30 * 86_400
"""The longest wait that a function may set with RetryAfter, in seconds."""
UNTYPED_JOB = "TASK_UNTYPED_JOB"
"""The variable with a function's job, if its revision is from before 0.15.0, when parameters stayed plain JSON."""
ARGUMENT_TYPE = "argument-type"
"""The kind of a run's warning that a function may have expected another type."""
NOT_RETRIED = "The task is not retried, because that would repeat the function's work"
FAILURE_WITHOUT_NEEDS = (
    "when: `failure` requires `needs`: name the tasks whose failure starts this one, for a step with .after(other)"
)


def is_exception_name(name: str) -> bool:
    """Return whether it is the name of a built-in exception, or has the form `module.Class`."""
    if "." in name:
        return all(part.isidentifier() for part in name.split("."))
    kind = getattr(builtins, name, None)
    return isinstance(kind, type) and issubclass(kind, BaseException)
