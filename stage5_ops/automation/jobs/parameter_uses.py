"""{from: NAME} in the tasks of a job: where it may be written, and how a run fills it in."""

from collections.abc import Iterable, Iterator, Mapping
from typing import Annotated, Any, TypedDict

from pydantic import Field, PlainSerializer, TypeAdapter, ValidationError, ValidatorFunctionWrapHandler, WrapValidator

from common.domain.parsing.names import EnvName, LabelName, LabelValue
from common.domain.parsing.validation import BadField, checking
from common.domain.task import TaskSpec
from common.domain.task_fields import MAX_ARGUMENTS
from common.domain.task_limits import CALL
from common.features.admission.mistake import Mistake, Path
from common.features.stage5.flows.references import ITEM, Condition, Reference
from common.features.stage5.http_call import check_parameters
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.features.workflows.value_types import ValueType, check_use
from common.text.phrases import phrase
from common.text.syntax.word_lists import runs_next_word, shell_script_indexes, split_script
from dts_client.param_texts import as_text
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.values import Parameters, message_of, undeclared

_LABELS = TypeAdapter(list[LabelValue])
_JSON_TYPES = {"integer": "number", "number": "number", "boolean": "boolean"}
FromParameter = TypedDict("FromParameter", {"from": str})


class Placeholder(str):
    """{from: NAME} in place of a text. It is a text itself, so the checks of a task need not know it."""

    __slots__ = ()

    @property
    def name(self) -> str:
        return self.removeprefix("{from: ").removesuffix("}")


def _read(value: Any, as_usual: ValidatorFunctionWrapHandler) -> Any:
    if not isinstance(value, dict) or value.keys().isdisjoint({"from", "task"}):
        return as_usual(value)
    reference = Reference.of(value)
    if reference.task or reference.at:
        raise ValueError(phrase("reference.only-from", "takes only {{from: PARAMETER}}; pass other values in `params`"))
    return Placeholder(reference)


_WRITE = PlainSerializer(lambda text: {"from": text.name} if isinstance(text, Placeholder) else text)
_Text = Annotated[str, WrapValidator(_read, str | FromParameter), _WRITE]
_Label = Annotated[LabelValue, WrapValidator(_read, LabelValue | FromParameter), _WRITE]
Content = str | Annotated[list[_Text], Field(max_length=MAX_ARGUMENTS)]
Env = Annotated[dict[EnvName, _Text], Field(max_length=1000)]
Labels = Annotated[dict[LabelName, _Label], Field(max_length=20)]


def placeholders_of(task: TaskSpec) -> dict[tuple[str, str], Placeholder]:
    """Return the placeholders of a task by their paths, like ("env", "REGION")."""
    if not (task.env or task.labels or isinstance(task.content, list)):
        return {}
    words = enumerate(task.content if isinstance(task.content, list) else ())
    fields: dict[str, Any] = {"content": words, "env": task.env.items(), "labels": task.labels.items()}
    texts = (((field, str(key)), text) for field, items in fields.items() for key, text in items)
    return {path: text for path, text in texts if isinstance(text, Placeholder)}


def type_of(parameter: Parameter) -> ValueType:
    """Return the type of a parameter's values."""
    single = _JSON_TYPES.get(parameter.kind, "text")
    return ("list", single) if parameter.type == "list" else (single,)


def check_uses(task: TaskSpec, parameters: Parameters) -> None:
    """Raise BadField unless each {from: NAME} of a task names a parameter that fits its field."""
    if placeholders := placeholders_of(task):
        _check_placeholders(task, placeholders, parameters)
    _check_call(task, parameters)
    if not isinstance(task, WorkflowTaskSpec):
        return
    if task.for_each is not None and ITEM in map(str.lower, parameters):
        english = "passes its item as `item`, which is also a parameter of the job; rename that parameter"
        raise BadField(("forEach",), phrase("reference.item-twice", english))
    for path, reference in task.references.items():
        if reference.task or task.is_item(path):
            continue
        with checking(*path):
            if reference.at:
                raise ValueError(
                    phrase("reference.at", "remove `at`: it is only for items and for the values of steps")
                )
            # The values for another job are checked with that job (references/checks.py).
            if not (task.job and path[0] == "params"):
                _check_reference(path[0], reference, _declared(reference.param, path[0], parameters))


def _check_call(task: TaskSpec, parameters: Parameters) -> None:
    if task.http:
        own = getattr(task, "param_names", [])
        not_hidden = [name for name in parameters if name.upper() not in map(str.upper, own)]
        check_parameters(task.http, {*not_hidden, *own, *task.kwargs})


def _declared(name: str, field: str, parameters: Parameters) -> Parameter:
    if name == ITEM and name not in parameters:
        english = 'only the `params` of a forEach step can refer to the item; a shell command has "$PARAM_ITEM"'
        raise ValueError(phrase("reference.item-here", english))
    if name not in parameters:
        raise ValueError(message_of({name: undeclared(name, parameters)}))
    may_be_empty = field == "content" and parameters[name].type == "list"
    if field in ("content", "labels", "onEach") and parameters[name].optional and not may_be_empty:
        english = "needs a value in each run, but {} is optional; make it required, or give it a default"
        raise ValueError(phrase("reference.optional", english, repr(name)))
    return parameters[name]


def _check_placeholders(task: TaskSpec, found: Mapping[tuple[str, str], Placeholder], parameters: Parameters) -> None:
    code = {*task.content[:1], split_script(task.content)[0]} if task.type == "SHELL" else set(task.content)
    for (field, key), placeholder in found.items():
        with checking(field, key):
            parameter = _declared(placeholder.name, field, parameters)
            if field == "labels":
                _check_label(placeholder.name, parameter)
            elif field == "content" and placeholder in code and parameter.type != "choice":
                raise ValueError(_runs_as_code(placeholder))


def parameter_as_script(path: Path, task: TaskSpec, parameters: Parameters) -> Iterator[Mistake]:
    """Yield a parameter that is a shell's script after further options.

    Stored jobs may have one, so the model accepts it. `admit_job` refuses it in a new or changed job.
    """
    if free := _free_words(task, parameters):
        words = [_as_option(word, parameters) for word in task.content]
        for index in shell_script_indexes(words):
            if index in free:
                yield Mistake((*path, "content"), free[index].name, _runs_as_code(free[index]))


def parameter_as_code(path: Path, task: TaskSpec, parameters: Parameters) -> Iterator[Mistake]:
    """Yield the parameters that a shell or another well-known program would run."""
    yield from parameter_as_script(path, task, parameters)
    if free := _free_words(task, parameters):
        first = min(free)
        if runs_next_word(task.content[:first]):
            yield Mistake((*path, "content"), free[first].name, _runs_as_code(free[first]))


def _free_words(task: TaskSpec, parameters: Parameters) -> dict[int, Placeholder]:
    """Return the parameters in a command that are not choices, by their index."""
    if task.type != "SHELL" or isinstance(task.content, str):
        return {}
    return {
        index: word
        for index, word in enumerate(task.content)
        if isinstance(word, Placeholder) and parameters[word.name].type != "choice"
    }


def _as_option(word: str, parameters: Parameters) -> str:
    """Return a value like -x for a parameter that has one among its choices; otherwise the word."""
    if not isinstance(word, Placeholder):
        return word
    choices = parameters[word.name].choices or ()
    return next((choice for choice in choices if choice.startswith(("-", "+"))), word)


def _runs_as_code(placeholder: Placeholder) -> str:
    english = "the value of {} would run as a program or script; make it a choice, or pass it as an argument"
    return phrase("reference.code", english, repr(placeholder.name))


def _check_label(name: str, parameter: Parameter) -> None:
    _check_chooses_agents(name, parameter.type)
    try:
        _LABELS.validate_python(parameter.choices)
    except ValidationError:
        english = "a label can't have ',' or control characters; remove them from the choices of {}"
        raise ValueError(phrase("reference.label", english, repr(name))) from None


def _check_reference(field: str, reference: Reference, parameter: Parameter) -> None:
    check_use(field, reference, type_of(parameter))
    if field == "onEach":
        _check_chooses_agents(reference.param, parameter.kind)
    if (
        isinstance(reference, Condition)
        and reference.operand is not None
        and (why := parameter.problem(reference.operand))
    ):
        raise BadField((reference.comparison,), message_of({reference.param: why}))


def _check_chooses_agents(name: str, kind: str) -> None:
    if kind not in ("choice", "agent"):
        english = "{} chooses machines, so its values must have the type agent or choice, not {}"
        raise ValueError(phrase("reference.chooses", english, repr(name), kind))


def referred_by_functions(steps: Iterable[WorkflowTaskSpec]) -> set[str]:
    """Return the parameters that the steps of functions refer to. Only the others are keywords of every function."""
    return {to.param for step in steps if step.type == CALL for to in step.references.values() if to.param}


def filled_fields(task: TaskSpec, values: Mapping[str, Any]) -> dict[str, Any]:
    """Return the fields of a task that change when it gets the values of its job. Raises InvalidParams."""
    fields = _filled_step(task, values) if isinstance(task, WorkflowTaskSpec) else {}
    if placeholders_of(task):
        fields |= {"env": _filled_texts(task.env, values), "labels": _filled_texts(task.labels, values)}
        if isinstance(task.content, list):
            words = (values.get(word.name, word) if isinstance(word, Placeholder) else word for word in task.content)
            fields["content"] = [as_text(item) for word in words for item in _as_list(word)]
    return fields


def _filled_texts(texts: Mapping[str, str], values: Mapping[str, Any]) -> dict[str, str]:
    filled = {key: values.get(text.name) if isinstance(text, Placeholder) else text for key, text in texts.items()}
    return {key: as_text(value) for key, value in filled.items() if value is not None}


def _filled_step(step: WorkflowTaskSpec, values: Mapping[str, Any]) -> dict[str, Any]:
    fields: dict[str, Any] = {}
    for path, reference in step.references.items():
        if reference.task or step.is_item(path):
            continue
        value = values.get(reference.param)
        if isinstance(reference, Condition):
            # An optional parameter that was left out differs from everything but the empty text.
            fields["only_if"] = reference.not_equals not in (None, "") if value is None else reference.holds(value)
        elif path == ("forEach",):
            fields["for_each"] = value or []
        elif path == ("onEach",):
            if not value:
                problems = {reference.param: phrase("reference.no-agents", "must name at least one agent")}
                raise InvalidParams(message_of(problems), problems)
            fields["on_each"] = list(dict.fromkeys(_as_list(value)))
        elif not step.job:
            fields.setdefault("params", dict(step.params))[path[1]] = value
    return fields


def _as_list(value: Any) -> list[Any]:
    return value if isinstance(value, list) else [value]
