"""A command whose parameter does not fit into its variable fails, unless it reads the file in $TASK_PARAMS."""

import re
from dataclasses import replace
from pathlib import Path

from common.domain.result import Reason, Result, failure
from common.domain.task import TaskSpec
from common.executors.read_watch import OPENED, ReadWatch
from common.features.stage5.fields import params_without_variables
from common.features.stage5.jobs.parameter_names import variable_of
from common.text.syntax.ignores import Kind, ignored


def refusal_of_variables(spec: TaskSpec) -> Result | None:
    """Return a failure if the command itself names such a variable, so that it never works with the wrong value."""
    text = spec.content if isinstance(spec.content, str) else "\n".join(spec.content)
    for name in params_without_variables(spec):
        if re.search(rf"\b{re.escape(variable_of(name))}\b", text) and Kind.VARIABLE not in ignored(text):
            return replace(failure(Reason.SPAWN_ERROR, _does_not_fit(name)), retryable=False)
    return None


class LargeValues:
    """Watches the files of these parameters during one attempt. A script that the command starts may use them, too."""

    def __init__(self, spec: TaskSpec) -> None:
        self._names = params_without_variables(spec)
        self._watches: dict[str, ReadWatch] = {}

    def watch(self, name: str, file: Path) -> None:
        """Watch the finished file of a parameter, if its variable lacks the value. Raises OSError."""
        if name in self._names:
            self._watches[name] = ReadWatch(file, OPENED)

    def why_unread(self) -> str:
        """Return the error for the first file that no process has opened, or ''."""
        for name, watch in self._watches.items():
            if not watch.has_happened():
                return f"the command has not read the parameter {name}. {_does_not_fit(name)}"
        return ""

    def close(self) -> None:
        """Stop watching."""
        for watch in self._watches.values():
            watch.close()


def _does_not_fit(name: str) -> str:
    return (
        f"${variable_of(name)} can't hold its value: a variable takes at most 64 KiB (512 KiB in all), and no NUL. "
        f'Read the file "$TASK_PARAMS/{name.lower()}" instead, which has a value of any size'
    )
