"""What is known about the type of a step's value before a run, and whether a reference can use it."""

from common.domain.task import TaskSpec
from common.features.stage5.flows.references import Condition, Reference
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.phrases import phrase

ValueType = tuple[str, ...]
"""The type of a value, then that of its items, as far as they are known: ("list", "text"), ("list",) or ()."""
_RETURNED: dict[str | None, ValueType] = {"text": ("text",), "lines": ("list", "text")}
_CONSTANTS = {str: "text", bool: "boolean", int: "number", float: "number"}


def returned_type(name: str, step: WorkflowTaskSpec, named: TaskSpec | None = None) -> ValueType:
    """`named` is the task of the job that the step names, if that is known. Raises ValueError if it has no value."""
    task = named if step.job else step
    if task and task.http and not task.returns:
        english = "{} returns no value; for the body of its answer, give it `returns: json`, `text` or `lines`"
        raise ValueError(phrase("http.no-value", english, repr(name)))
    if task and task.type in ("SHELL", "PYTHON") and not task.returns:
        english = '{} returns no value; give it `returns: json`, `text` or `lines`, and write to "$TASK_RETURN"'
        raise ValueError(phrase("reference.no-value", english, repr(name)))
    own = _RETURNED.get(task.returns, ()) if task else ()
    return ("list", *own) if step.is_group else own


def check_use(field: str, reference: Reference, source: ValueType, wanted: ValueType = ()) -> None:
    """Raise ValueError if this field of a step can never use the value. `wanted` is the type of a job's parameter."""
    if reference.has_default and not reference.fallback:
        _check_default(field, reference)
    parts = reference.at.split("/")[1:]
    for part, kind in zip(parts, source, strict=False):
        if kind != "list" or not part.isdecimal():
            english = "{} finds nothing, because the value has the type {}; correct `at`"
            raise ValueError(phrase("reference.pointer", english, str(reference), " of ".join(source)))
    found, advice = source[len(parts) :], ""
    if isinstance(reference, Condition):
        wanted = (_CONSTANTS.get(type(reference.operand), "boolean"),)
        english = '; compare it with a value of its type, like `{}: "yes"` for a text'
        advice = phrase("reference.compare", english, reference.comparison)
    elif field == "forEach":
        wanted = ("list",)
    if any(not _fits(field, has, needs) for has, needs in zip(found, wanted, strict=False)):
        english = "needs the type {}, but {} has the type {}{}"
        raise ValueError(
            phrase("reference.type", english, " of ".join(wanted), str(reference), " of ".join(found), advice)
        )


def _fits(field: str, has: str, needs: str) -> bool:
    """A job reads a single value by the type of its parameter, so only a run can show whether a text fits."""
    return has == needs or (field == "params" and has != "list" and {has, needs} != {"number", "boolean"})


def _check_default(field: str, reference: Reference) -> None:
    if isinstance(reference, Condition):
        try:
            reference.holds(reference.default)
        except ValueError as error:
            raise ValueError(phrase("in-field", "{}: {}", "default", str(error))) from None
    elif field == "forEach" and not isinstance(reference.default, list):
        raise ValueError(phrase("reference.default-list", "default: must be a list, like []"))
