"""The one list of checks for valid tasks, workflows and schedules. Jobs add theirs in stage 5. Internal.

Every way in shows these mistakes as warnings. The admission refuses the certain ones in new input.
"""

import re
from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping
from contextlib import suppress
from itertools import islice
from typing import Any

from common.domain.errors import Rejected
from common.domain.task import TaskSpec
from common.features.admission.field_mistakes import field_mistakes, label_mistakes, notify_mistakes
from common.features.admission.mistake import COMMENT, Mistake, Path
from common.features.admission.shell_mistakes import shell_mistakes
from common.features.schedules.mistakes import schedule_mistakes
from common.features.schedules.schedule import Schedule, Timetable
from common.features.stage5.files import nearest_files
from common.features.stage5.flows.references import ITEM, Condition
from common.features.workflows.function_names import function_warning, tasks_by_path
from common.features.workflows.mistakes import step_mistakes
from common.features.workflows.workflow import Workflow, WorkflowTaskSpec
from common.text.phrases import phrase

MOST = 20
Sources = Mapping[str, Container[str]]
"""The names that a reference could have after `task`, and after `from`."""
_SOURCE_KEY = re.compile(
    r"\$?(?:from[_-]?)?(?:task|step|job|need|output|result|ref|param|parameter|input)s?|(?:value_?)?from"
    r"|form|taks|tsak",
    re.IGNORECASE,
)
_BESIDE_SOURCE = frozenset({"at", "default", "path", "key", "field", "output"})
_IN_QUOTES = re.compile(r"""\{ ?["']?(\w{1,20})["']?: ?["']?([\w.-]{1,100})["']?(?:, ?["']?at\b[^{}]{1,200})? ?\}""")
_STEP_TEMPLATE = re.compile(
    r"(?:\{\{|\$[({]) ?(?:(?:steps|tasks|needs|jobs)\.)?([\w-]{1,100})\.(?:output|result|stdout)"
    r"""|\{\{ ?(?:outputs\.|\w{1,20}\.xcom_pull\((?:task_ids=)?["'])([\w-]{1,100})"""
)
"""How GitHub Actions, Argo, Tekton, Dagu, Ansible, Kestra and Airflow name the value of a step."""


def mistakes_of(definition: TaskSpec | Workflow | Timetable) -> Iterator[Mistake]:
    """Yield all mistakes of a task, workflow or schedule that is not part of a job."""
    if isinstance(definition, TaskSpec):
        return _own_mistakes((), definition)
    return _nested_mistakes(definition)


def _own_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
    yield from field_mistakes(path, task)
    yield from shell_mistakes(path, task)
    if warning := function_warning(task):
        yield Mistake((*path, "content"), str(task.content).strip(), warning)


def _nested_mistakes(definition: Workflow | Timetable) -> Iterator[Mistake]:
    if isinstance(definition, Workflow):
        yield from task_mistakes({("tasks", name): task for name, task in definition.tasks.items()})
        yield from unused_files(definition.tasks.values(), {(): definition})
        yield from notify_mistakes(("notify",), definition.notify, unscheduled=not definition.is_by_task)
    else:
        yield from schedule_mistakes((), definition)
        if isinstance(definition, Schedule):
            tasks = tasks_by_path(definition.task, definition.workflow)
            yield from task_mistakes(tasks)
            yield from unused_files(tasks.values(), {(): definition, ("workflow",): definition.workflow})


def warnings_about(definition: TaskSpec | Workflow | Timetable) -> list[str]:
    """Return the messages of its first mistakes."""
    return list({mistake.message: None for mistake in islice(mistakes_of(definition), MOST)})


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


def unused_files(tasks: Iterable[TaskSpec], around: Mapping[Path, Any]) -> Iterator[Mistake]:
    """Yield the `files` that no task gets. `around` has the tasks' job or schedule, and then their workflow."""
    used = {nearest_files(task, *reversed(list(around.values()))) for task in tasks}
    english = "no task gets them: a task gets only the nearest `files`, and a step that names a job only that job's"
    for path, part in around.items():
        if part and part.files and part.files not in used:
            yield Mistake((*path, "files"), "files", phrase("field.files-unused", english))


def task_mistakes(tasks: Mapping[Path, TaskSpec], parameters: Collection[str] = ()) -> Iterator[Mistake]:
    """Yield the mistakes in the tasks of one document. `parameters` are those of its job."""
    steps = {path[-1] for path, task in tasks.items() if isinstance(task, WorkflowTaskSpec)}
    for path, task in tasks.items():
        yield from _own_mistakes(path, task)
        data: dict[str, object] = {"content": task.content, "args": task.args, "kwargs": task.kwargs, "env": task.env}
        sources = {"task": steps.difference(path[-1:]), "from": parameters}
        if isinstance(task, WorkflowTaskSpec):
            yield from step_mistakes(path, task, tasks)
            data |= {"params": task.constants, "forEach": task.for_each}
            data |= {
                ".".join((*place, "default")): to.default for place, to in task.references.items() if not to.fallback
            }
            if isinstance(task.only_if, Condition):
                data[f"onlyIf.{task.only_if.comparison}"] = task.only_if.operand
            sources["from"] = parameters if task.for_each is None else [*parameters, ITEM]
            if isinstance(task.on_each, list):
                yield from label_mistakes((*path, "onEach"), dict.fromkeys(task.on_each, ""))
        for field, values in data.items():
            yield from plain_references((*path, *field.split(".")), values, sources)


def plain_references(path: Path, values: object, sources: Sources) -> Iterator[Mistake]:
    """Yield the constants in a field that look like a reference to one of the sources, at any depth."""
    english = "is passed as plain data. To pass the value of {}, write `NAME: {}` directly in `params`"
    parts = values.items() if isinstance(values, dict) else enumerate(values) if isinstance(values, list) else ()
    whole = isinstance(values, str) or (path[-1] == "default" and bool(_names_in(values)))
    for place, value in [(path, values)] if whole else (((*path, str(at)), to) for at, to in parts):
        meant = [(key, name) for name in _names_in(value) for key in sources if name in sources[key]]
        for key, name in meant[:1]:
            why = phrase("job.plain-reference", english, repr(name), f"{{{key}: {name}}}")
            if path[0] == "task":
                text = "is passed as plain data. The task of a job gets {} as a keyword argument, or in {}"
                why = phrase("job.plain-parameter", text, repr(name), f"$PARAM_{name.upper()}")
            yield Mistake(place, name, why)
        if not meant and isinstance(value, dict | list):
            yield from plain_references(place, value, sources)


def _names_in(value: object) -> list[str]:
    """Return the names that a value would refer to if it were a reference."""
    # A subclass of str is a real reference, which a job fills in.
    if type(value) is str:
        if not (quoted := _IN_QUOTES.fullmatch(value)):
            if not any(word in value for word in ("output", ".result", ".stdout", "xcom_pull")):
                return []
            return [found[1] or found[2] for found in _STEP_TEMPLATE.finditer(COMMENT.sub("", value))]
        value = {quoted[1]: quoted[2]}
    if not isinstance(value, dict) or len(value.keys() - _BESIDE_SOURCE) > 1:
        return []
    return [name for key, name in value.items() if isinstance(name, str) and _SOURCE_KEY.fullmatch(str(key))]
