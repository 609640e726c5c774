"""Finds likely mistakes in valid tasks and steps. Each may be meant as it is, so none is refused. Internal."""

import re
from collections.abc import Collection, Container, Iterator, Mapping
from dataclasses import dataclass
from difflib import get_close_matches
from itertools import islice
from typing import Any

from common.domain.phrases import phrase
from common.domain.stage5.references import ITEM, Condition
from common.domain.syntax.values import line_of
from common.domain.task import TaskSpec
from common.domain.workflows.workflow import Workflow, WorkflowTaskSpec

MOST = 20
Path = tuple[str, ...]
Sources = Mapping[str, Container[str]]
"""The names that a reference could have after `task`, and after `from`."""
COMMENT = re.compile(r"^[ \t]*+#.*", re.MULTILINE)
_LAST_COMMENT = re.compile(r"""^([^'"#\n]*+)(?<!\S)#.*""", re.MULTILINE)
"""A comment that follows a command without quotes, or stands alone."""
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
_SELECTOR = re.compile(r"[*?|]|&&|^[!^~<>]|[!<>]$|:[!&]|\[\w+[-:]\w+\]|^not ")
_USES_RETURN = re.compile(r"""(?<!\\)\$(?:TASK_RETURN\b|\{TASK_RETURN\})|environ\[["']TASK_RETURN["']""")
_RETURNS_NUL = re.compile(r"(?:-print0|--null|--zero| -z)\b[^\n|;&]{0,200}>\W{1,5}TASK_RETURN")
_CHECKS_RETURN = re.compile(r"""TASK_RETURN(?::?[-+=]|["'] in |"? \])|-[nzv] "?\$?\{?TASK_RETURN""")
_STRATEGIES = ("random", "round-robin", "least-load", "weighted", "consistent-hash", "label-match")
"""The built-in strategies. Only schedulers know the custom ones."""


@dataclass(frozen=True, slots=True)
class Mistake:
    """A warning about the field at `path`, which contains the text `written`."""

    path: Path
    written: str
    why: str

    @property
    def message(self) -> str:
        return phrase("in-field", "{}: {}", ".".join(self.path)[:200], self.why)

    def line(self, values: Mapping[str, Any], text: str) -> int:
        """Return its line in the text that `values` were read from, also inside a script; 0 if that is unknown."""
        first, written = line_of(values, self.path), re.compile(rf"{re.escape(self.written)}(?!\w)", re.ASCII)
        lines = enumerate(text.split("\n")[max(first - 1, 0) :], max(first, 1))
        return next((number for number, line in lines if written.search(line) and not COMMENT.match(line)), first)


def warnings_about(work: TaskSpec | Workflow | None) -> list[str]:
    """Return the first warnings about a task or a workflow that is not part of a job."""
    tasks: dict[Path, TaskSpec] = {(): work} if isinstance(work, TaskSpec) else {}
    if isinstance(work, Workflow):
        tasks = {("tasks", name): task for name, task in work.tasks.items()}
    return list(dict.fromkeys(mistake.message for mistake in islice(task_mistakes(tasks), MOST)))


def task_mistakes(tasks: Mapping[Path, TaskSpec], parameters: Collection[str] = ()) -> Iterator[Mistake]:
    """Yield the mistakes in the tasks of one document. `parameters` are those of its job."""
    steps = {path[-1] for path, task in tasks.items() if isinstance(task, WorkflowTaskSpec)}
    for path, task in tasks.items():
        yield from _field_mistakes(path, task)
        data: dict[str, object] = {"content": task.content, "args": task.args, "kwargs": task.kwargs, "env": task.env}
        sources = {"task": steps.difference(path[-1:]), "from": parameters}
        if isinstance(task, WorkflowTaskSpec):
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


def _field_mistakes(path: Path, task: TaskSpec) -> Iterator[Mistake]:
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
            return [found[1] or found[2] for found in _STEP_TEMPLATE.finditer(COMMENT.sub("", value))]
        value = {quoted[1]: quoted[2]}
    if not isinstance(value, dict) or len(value.keys() - _BESIDE_SOURCE) > 1:
        return []
    return [name for key, name in value.items() if isinstance(name, str) and _SOURCE_KEY.fullmatch(str(key))]
