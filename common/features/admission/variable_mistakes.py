"""Finds the variables of dts and bash that a script reads, but will not have."""

import re
from collections.abc import Collection, Iterator
from difflib import get_close_matches
from functools import lru_cache

from common.domain.task import TaskSpec
from common.features.admission.mistake import Mistake, Path, unless_ignored
from common.features.admission.variables import BASH_VARIABLES, VARIABLES, When
from common.features.stage5.http_call import texts_in
from common.features.stage5.jobs.parameter_names import variable_of
from common.text.decoding import interpreter_of
from common.text.phrases import phrase
from common.text.syntax.call_variables import variables_in
from common.text.syntax.ignores import Kind, ignored
from common.text.syntax.shell import shell_and_script
from common.text.syntax.variable_reads import Read, relied_on
from common.text.syntax.word_lists import split_script

_WORTH_CHECKING = re.compile("|".join([r"TASK_(?!ID\b|ATTEMPT\b)|DTS_(?!AGENT\b)|PARAM_", *BASH_VARIABLES]))
_SOURCES = re.compile(r"(?:^|[\n;&|({]|\b(?:then|else|do))[ \t]*+(?:\.|source|eval)\s|dotenv")
_MOST_READS = 50
_ADVICE = {
    When.RETURNS: phrase("variable.returns", "for a task with `returns`; set `returns` to json, text or lines"),
    When.FILES: phrase("variable.files", "for a task with `files`; add them (--include)"),
    When.NEEDS: phrase("variable.needs", "for a task with `needs`; list the tasks whose results it reads there"),
    When.SHARDS: phrase("variable.shards", "for a step with `shards`; add that, or with `forEach` read $PARAM_ITEM"),
    When.SUBMITS: phrase("variable.submits", "for a task with `submits`; add `submits: true`"),
    When.REUSE: phrase("variable.reuse", "for a function with `reuse`; for the machine's name, read $DTS_AGENT"),
    When.PARAMETER: phrase("variable.parameter", "for a job or step with that name in `params`; add it, or use `env`"),
    When.LARGE_VALUE: phrase(
        "variable.large-value", "for a step that gets a list, an object or a large value; read $PARAM_NAME instead"
    ),
    When.SCHEDULE: phrase("variable.schedule", "in the runs of a schedule; to try the command, set it in `env`"),
    When.AFTER: phrase("variable.after", "in a job with `after`; for the task's own run, read $TASK_RUN"),
    When.ROLLOUT: phrase(
        "variable.rollout", "in a job that a step with `onEach` runs; for the task's own machine, read $DTS_AGENT"
    ),
}
"""The conditions that a definition decides. Each text continues "$NAME is set only"."""


def variable_mistakes(path: Path, task: TaskSpec, around: Collection[When] = ()) -> Iterator[Mistake]:
    """Yield the missing variables. `around` has the conditions that its workflow, schedule or job may fulfil."""
    for name, read in _reads(task):
        if why := _why_missing(task, name, read, around):
            yield from unless_ignored(task, Kind.VARIABLE, Mistake((*path, "content"), name, why))


def needs_scheduled_time(task: TaskSpec) -> bool:
    """Return whether the task can only work in a scheduled run. The condition of a step may exclude all others."""
    return vars(task).get("only_if") in (None, True) and relies_on(task, "TASK_SCHEDULED_AT")


def relies_on(task: TaskSpec, name: str) -> bool:
    """Return whether the script reads a variable of dts that it neither sets nor tests itself."""
    if task.http:
        return name not in task.env and any(name in variables_in(text) for _, text in texts_in(task.http))
    return name in str(task.content) and name in dict(_reads(task))


def return_warning(task: TaskSpec) -> str:
    """Return a warning if a script relies on $TASK_RETURN, which it does not get; otherwise ''."""
    if task.returns or not relies_on(task, "TASK_RETURN"):
        return ""
    return _set_only("TASK_RETURN", When.RETURNS)


def why_not_set(task: TaskSpec, name: str, around: Collection[When]) -> str:
    """Return a warning if this is a variable of dts that the task does not get; otherwise ''."""
    when = VARIABLES[name].when if name in VARIABLES else When.ALWAYS
    is_missing = when in _ADVICE and when not in around and not _fulfils(task, when)
    return _set_only(name, when) if is_missing else ""


def _reads(task: TaskSpec) -> list[tuple[str, Read]]:
    """Return the variables of dts and bash among `unset_variables`."""
    text = _text_of(task)
    if not ("$" in text or "env" in text) or not _WORTH_CHECKING.search(text):
        return []
    return [(name, read) for name, read in unset_variables(task) if _WORTH_CHECKING.match(name)][:_MOST_READS]


def _text_of(task: TaskSpec) -> str:
    return task.content if isinstance(task.content, str) else " ".join(task.content)


def unset_variables(task: TaskSpec) -> list[tuple[str, Read]]:
    """Return the variables that the script relies on, and that the task's own fields don't set."""
    text = _text_of(task)
    if task.type not in ("SHELL", "PYTHON") or Kind.VARIABLE in ignored(text):
        return []
    if task.type == "PYTHON" or "python" in str(interpreter_of(text)):
        reads = relied_on(text, is_shell=False)
    elif isinstance(task.content, str):
        reads = relied_on(shell_and_script(text)[1], is_shell=True)
    else:
        # Without a shell, only programs like printenv and Python read variables.
        reads = relied_on(split_script(task.content)[0] or text.replace("$", ""), is_shell=True)
    given = {*task.env, *task.secrets, *task.secret_files}
    return [(name, read) for name, read in reads if name not in given]


def _why_missing(task: TaskSpec, name: str, read: Read, around: Collection[When]) -> str:
    if name in BASH_VARIABLES:
        return _not_exported(task, name, read)
    if name in VARIABLES:
        return why_not_set(task, name, around)
    # Other names may come from a file that the script loads.
    if not name.startswith(("PARAM_", "TASK_", "DTS_")) or loads_variables(split_script(task.content)[0]):
        return ""
    if name.startswith("PARAM_"):
        is_set = When.PARAMETER in around or name in map(variable_of, getattr(task, "param_names", ()))
        return "" if is_set else _set_only(name[:80], When.PARAMETER)
    return _misspelt(name[:80])


@lru_cache(maxsize=1)
def loads_variables(script: str) -> bool:
    """Return whether a script may get any variable from elsewhere, for example with `source`."""
    return bool(_SOURCES.search(script))


def _fulfils(task: TaskSpec, when: When) -> bool:
    """Return whether the task's own fields can fulfil a condition."""
    fields = {
        When.RETURNS: task.returns,
        When.FILES: task.files,
        When.NEEDS: task.needs,
        When.SHARDS: getattr(task, "shards", None),
        When.SUBMITS: task.submits,
        When.LARGE_VALUE: task.kwargs or _may_get_large_value(task),
    }
    return bool(fields.get(when))


def _may_get_large_value(task: TaskSpec) -> bool:
    # A reference to another value is a dict too.
    values = getattr(task, "params", {}).values()
    return getattr(task, "for_each", None) is not None or any(isinstance(value, list | dict) for value in values)


def _set_only(name: str, when: When) -> str:
    return phrase("variable.set-only", "${} is set only {}", name, _ADVICE[when])


@lru_cache(maxsize=256)
def _misspelt(name: str) -> str:
    # Agents often pass on the client's settings, like DTS_API_URL.
    if name.startswith("DTS_API_"):
        return ""
    near = get_close_matches(name.replace("DTS_TASK_", "TASK_"), VARIABLES, n=1, cutoff=0.87)
    near = near or sorted((known for known in VARIABLES if name.startswith(f"{known}_")), key=len)
    return phrase("variable.near", "dts does not set {}; did you mean ${{{}}}?", name, near[-1]) if near else ""


def _not_exported(task: TaskSpec, name: str, read: Read) -> str:
    """Return a warning if a program looks for a variable of bash in its environment; otherwise ''."""
    _, script = shell_and_script(task.content)
    if read not in (Read.LOOKUP, Read.REQUIRED) or re.search(rf"\bexport [\w ]{{0,80}}\b{name}\b", script):
        return ""
    if name == "HOSTNAME":
        return phrase("variable.hostname", "HOSTNAME is not in the environment; for the machine, read DTS_AGENT")
    english = "{0} is a variable of bash, and is not in the environment. Set it in `env`, or read ${0} in bash"
    return phrase("variable.not-exported", english, name)
