"""Finds the mistakes in a valid job: places where a task would not get the value that its author meant."""

import re
from collections.abc import Collection, Iterator, Mapping
from difflib import get_close_matches
from itertools import islice

from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import label_mistakes
from common.features.admission.http_mistakes import lists_in_texts
from common.features.admission.mistake import MOST, Advice, Mistake, Path, unless_ignored
from common.features.admission.variable_mistakes import loads_variables, needs_scheduled_time, unset_variables
from common.features.admission.variables import BASH_VARIABLES, VARIABLES, When
from common.features.schedules.mistakes import mistakes_of_schedule, schedule_mistakes, unless_imported
from common.features.schedules.runs import SCHEDULED_AT
from common.features.schedules.schedule import Schedule
from common.features.workflows.expansion import MACHINE
from common.features.workflows.function_names import tasks_by_path
from common.features.workflows.mistakes import defaults_mistakes, files_of, task_mistakes, unused_files
from common.features.workflows.plain_references import plain_references
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.phrases import phrase
from common.text.syntax.expansion import COMMENT, expanded
from common.text.syntax.ignores import Kind
from common.text.syntax.word_lists import has_later_script, program_name, split_script
from stage5_ops.automation.jobs.field_mistakes import job_field_mistakes
from stage5_ops.automation.jobs.follower_days import Definitions, day_mistakes
from stage5_ops.automation.jobs.http_hosts import free_hosts
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.once_mistakes import once_mistakes
from stage5_ops.automation.jobs.parameter_uses import parameter_as_code
from stage5_ops.automation.jobs.rollback_mistakes import rollback_mistakes
from stage5_ops.automation.jobs.script_mistakes import script_mistakes
from stage5_ops.automation.jobs.values import variable_of

_REFERENCE = re.compile(r"\$[{(]?(PARAMS?_\w{1,70})[})]?", re.IGNORECASE | re.ASCII)
_TEMPLATE = re.compile(
    r"\$?\{\{ ?(?:(?:params|inputs)\.)?(\w{1,70}) ?\}\}|\$\{(?:params|option)\.(\w{1,70})\}|@option\.(\w{1,70})@"
)
_RUNDECK_PREFIX = "RD_OPTION_"
_QUOTED = re.compile(r"""\\.|"(?:\\.|[^"\\])*+"?|'[^']*+'?""", re.DOTALL)
_EXPANDS_VARIABLES = re.compile(r"envsubst|make|parallel|tmux|watch")
"""These programs read variables that are named in their arguments."""
_BEFORE_CODE = re.compile(r"(?:\benvsubst|\beval|\btrap| -[a-z]{0,5}c) \Z")
_READ_BY_TASK = ("content", "env", "args", "kwargs", "params")
_LITERAL_FIELDS = ("name", "env", "args", "kwargs", "cwd", "labels", "tags", "limits", "rates", "params")


class _AnyName:
    """Stands for the steps of a followed job, which its follower's definition does not list."""

    def __contains__(self, name: object) -> bool:
        return True


def mistakes_in(definition: Job | Schedule) -> list[Mistake]:
    """Return the first mistakes, and after them the advice."""
    if isinstance(definition, Job):
        # A crontab has no parameters, so a job with some is no longer just an imported line.
        found = unless_imported(None if definition.params else definition.task, _mistakes(definition))
    else:
        found = mistakes_of_schedule(definition)
    distinct = dict.fromkeys(islice(found, 50 * MOST))
    return sorted(distinct, key=lambda finding: isinstance(finding, Advice))[:MOST]


def mistakes_among_jobs(definition: Job | Schedule, definitions: Definitions) -> Iterator[Mistake]:
    """Yield what `mistakes_in` can't find without the definitions of the jobs that this one names."""
    if isinstance(definition, Job):
        yield from day_mistakes(definition, definitions)
    elif definition.job and (job := definitions(definition.job)):
        yield from once_mistakes(("job",), Job.of(job), definition, definition.params)
    yield from rollback_mistakes(definition, definitions)


def _mistakes(definition: Job) -> Iterator[Mistake]:
    tasks, parameters = tasks_by_path(definition.task, definition.workflow), definition.params
    for path, task in tasks.items():
        own = task.param_names if isinstance(task, WorkflowTaskSpec) else []
        yield from _of_task(path, task, [variable_of(name) for name in (*parameters, *own)])
        yield from parameter_as_code(path, task, parameters)
        if task.http:
            lists = [name for name, parameter in parameters.items() if parameter.type == "list" and name not in own]
            yield from lists_in_texts((*path, "http"), task.http, lists)
            yield from free_hosts(path, task, parameters)
        for mistake in script_mistakes(path, task, parameters):
            yield from unless_ignored(task, Kind.VARIABLE, mistake)
    yield from job_field_mistakes(definition)
    yield from unused_files(tasks.values(), {(): definition, ("workflow",): definition.workflow})
    yield from defaults_mistakes(("workflow",), definition.workflow)
    of_tasks = task_mistakes(tasks, parameters, _possible_conditions(definition))
    # For $PARAM_NAME, `_of_task` has the better advice.
    yield from (mistake for mistake in of_tasks if not _REFERENCE.fullmatch(mistake.written))
    if definition.schedule:
        yield from schedule_mistakes(("schedule",), definition.schedule)
        yield from once_mistakes(("once",), definition, definition.schedule, definition.schedule.params)
    for name, parameter in parameters.items():
        yield from label_mistakes(("params", name, "labels"), parameter.labels)
    if after := definition.after:
        constants = {name: value for name, value in after.params.items() if name not in after.references}
        yield from plain_references(("after", "params"), constants, {"from": parameters, "task": _AnyName()})
        yield from _times_of_follower(tasks)


def _times_of_follower(tasks: Mapping[Path, TaskSpec]) -> Iterator[Mistake]:
    english = "a run that `after` starts has no TASK_SCHEDULED_AT. Read a date parameter from `after.params`"
    for path, task in tasks.items():
        if needs_scheduled_time(task):
            yield Mistake((*path, "content"), SCHEDULED_AT, phrase("job.follower-time", english))


def _possible_conditions(job: Job) -> set[When]:
    """Return the conditions of variables that the job, or a step that names it, may fulfil."""
    # `_of_task` checks the parameters. A run without a scheduled time is refused when it starts.
    possible = {When.PARAMETER, When.SCHEDULE, *files_of(job, job.workflow)}
    if job.after:
        return possible | {When.AFTER}
    if job.schedule or job.hook:
        return possible
    possible.add(When.AFTER)
    if job.task:
        possible |= {When.NEEDS, When.LARGE_VALUE}
    # A step with its own `onEach` usually means the machine that it runs on.
    if any(
        MACHINE in str(task.http or task.content) and not getattr(task, "on_each", False) for task in job.tasks.values()
    ):
        possible.add(When.ROLLOUT)
    return possible


def _of_task(path: Path, task: TaskSpec, variables: Collection[str]) -> Iterator[Mistake]:
    script, words = split_script(task.content)
    if words and (has_later_script(task.content) or _EXPANDS_VARIABLES.fullmatch(program_name(words[0]))):
        words = []
    for field, value in {"content": words, **{name: getattr(task, name, None) for name in _LITERAL_FIELDS}}.items():
        for text_path, text in _texts((*path, field), value):
            reader = task if field in _READ_BY_TASK else None
            for written in (*_references(text, variables), *_templates(text, variables, reader)):
                why = _fixed_key(written, text) if field in ("limits", "rates") else _not_replaced(written, field)
                yield from unless_ignored(task, Kind.PLAIN_TEXT, Mistake(text_path, written, why))
    condition = getattr(task, "only_if", None)
    operand = getattr(condition, "operand", None)
    if condition and isinstance(operand, str) and (_REFERENCE.search(operand) or any(_templates(operand, variables))):
        english = "{} is compared as plain text. To compare two values, let a step return the result"
        why = phrase("job.literal-equals", english, operand[:200])
        yield Mistake((*path, "onlyIf", condition.comparison), operand, why)
    yield from _of_script((*path, "http" if task.http else "content"), COMMENT.sub("", script), task, variables)


def _of_script(text_path: Path, script: str, task: TaskSpec, variables: Collection[str]) -> Iterator[Mistake]:
    if task.type == "SHELL":
        templates = [
            Mistake(text_path, template, _not_replaced(template, "content"))
            for template in _templates(script, variables, task)
        ]
        for mistake in (*templates, *_single_quoted(text_path, script)):
            yield from unless_ignored(task, Kind.PLAIN_TEXT, mistake)
    if task.type in ("SHELL", "PYTHON"):
        for mistake in _unset(text_path, script, task, variables):
            yield from unless_ignored(task, Kind.VARIABLE, mistake)


def _texts(path: Path, value: object) -> Iterator[tuple[Path, str]]:
    if isinstance(value, str):
        yield path, value
    elif isinstance(value, dict):
        for key, item in value.items():
            yield from _texts((*path, key), [key, item])
    elif isinstance(value, list):
        for item in value:
            yield from _texts(path, item)


def _references(text: str, variables: Collection[str]) -> Iterator[str]:
    """Yield each $PARAM_NAME. In other letters it may be a variable of jq or PHP, unless it names a parameter."""
    return (found[0] for found in _REFERENCE.finditer(text) if found[1].isupper() or found[1].upper() in variables)


def _templates(text: str, variables: Collection[str], reader: TaskSpec | None = None) -> Iterator[str]:
    """Yield the placeholders of other tools that name a parameter. `reader` is the task, if it gets this text."""
    for found in _TEMPLATE.finditer(text):
        variable = variable_of(found[1] or found[2] or found[3])
        is_in_template = found[0] != text and found[0].strip("{ }") == found[1]
        if variable in variables and not (is_in_template and reader and _may_fill_in(reader, variable)):
            yield found[0]


def _may_fill_in(task: TaskSpec, variable: str) -> bool:
    """Return whether the task has the value at hand, and so may replace a plain `{{ name }}` itself."""
    return task.type != "SHELL" or variable in str(task.content or task.http)


def _fixed_key(written: str, key: str) -> str:
    english = (
        "{} is plain text here, so all runs share this key. Write a fixed key, like `{}`. "
        "To count each value by itself, write a workflow with a step for each, "
        "which has its own key and `onlyIf: {{from: NAME, equals: VALUE}}`"
    )
    fixed = _TEMPLATE.sub("", _REFERENCE.sub("", key)).strip("._:/- ")
    return phrase("job.literal-key", english, written, fixed or "shared")


def _not_replaced(written: str, field: str) -> str:
    if field in ("name", "tags"):
        english = "{} is plain text here, because `{}` can't depend on a parameter. Write a fixed text"
        return phrase("job.literal-fixed", english, written, field)
    if field == "cwd":
        english = (
            "{} is plain text here, because `cwd` can't depend on a parameter. "
            'Remove it, and let the task change its directory, like `cd "$PARAM_NAME" || exit` in a shell command'
        )
        return phrase("job.literal-cwd", english, written)
    if field in ("params", "env", "labels"):
        return phrase(
            "job.literal-step", "{} is passed as plain text. To pass a parameter on, write {{from: NAME}}", written
        )
    english = (
        '{} is passed as plain text. Write "$PARAM_NAME" in a shell command in `content`, as one text and not a list; '
        "a function gets parameters as keyword arguments"
    )
    return phrase("job.literal", english, written)


def _single_quoted(path: Path, script: str) -> Iterator[Mistake]:
    # In a here-document, quotes are plain characters. A longer text in quotes may be a script for another shell.
    code = script.partition("<<")[0]
    for found in _QUOTED.finditer(code):
        quoted = found[0]
        if quoted[0] != "'" or not _REFERENCE.fullmatch(quoted[1:-1]):
            continue
        is_code = _BEFORE_CODE.search(code, max(found.start() - 20, 0), found.start())
        # Only `expanded` follows quotes inside "$(…)".
        if not is_code and quoted not in expanded(script):
            yield Mistake(path, quoted, phrase("job.quoted", "{} is passed as plain text; use double quotes", quoted))


def _unset(path: Path, script: str, task: TaskSpec, variables: Collection[str]) -> Iterator[Mistake]:
    """Yield the variables that are meant to be parameters, and will be empty."""
    known = {*variables, *VARIABLES, *BASH_VARIABLES}
    may_be_loaded = loads_variables(script)
    # A loaded file may set any name, so only a very similar one is a misspelling then.
    cutoff = 0.85 if may_be_loaded else 0.75
    for name in dict(unset_variables(task)):
        if name in known:
            continue
        meant = variable_of(name.removeprefix(_RUNDECK_PREFIX))
        is_rundeck = name.startswith(_RUNDECK_PREFIX)
        lacks_prefix = meant in variables and (is_rundeck or not (may_be_loaded or meant in script))
        if not (lacks_prefix or _REFERENCE.fullmatch(f"${name}")):
            continue
        if near := get_close_matches(meant if lacks_prefix else name.upper(), variables, n=1, cutoff=cutoff):
            why = phrase("job.unset-near", "the job does not set {}; did you mean {}?", name, near[0])
        elif may_be_loaded:
            continue
        else:
            why = phrase("job.unset", "the job does not set {}; correct the name, or add it to `params`", name)
        yield Mistake(path, name, why)
