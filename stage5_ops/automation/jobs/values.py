"""All parameters of a job together: checks the values of a run, and publishes what they may be."""

from collections.abc import Collection, Mapping
from datetime import datetime
from difflib import get_close_matches
from typing import Any

from common.features.stage5.jobs.parameter_names import variable_of as variable_of  # noqa: PLC0414
from common.features.stage5.jobs.parameter_values import Value, list_warning, read_value
from common.features.stage5.jobs.periods import real_period
from common.text.phrases import Phrase, phrase
from dts_client.param_texts import as_text
from stage5_ops.automation.jobs.errors import InvalidParams
from stage5_ops.automation.jobs.parameters import EMPTY, Parameter, shown

Parameters = Mapping[str, Parameter]
MAX_BYTES = 131_072
"""The size of all values of a run together."""
MAX_PROBLEMS = 10


def read_params(parameters: Parameters, given: Mapping[str, Any]) -> dict[str, Any]:
    """Convert the values from a request, a step, an item or a followed run to the types of their parameters."""
    values = dict(given)
    for name in given.keys() & parameters.keys():
        # Nobody would see a warning here, so a text like "a,b" for a list stays a text, and is refused.
        if not list_warning(rules := vars(parameters[name]), given[name]):
            values[name] = read_value(rules, given[name])
    return values


def problems_of(parameters: Parameters, given: Mapping[str, Any], stored: Collection[str] = ()) -> dict[str, str]:
    """Return what is wrong with each parameter, by its name; empty if all are valid.

    The values with the names in `stored` come from a definition, and may be empty (see references/empty_values.py).
    """
    unknown = [name for name in given if name not in parameters][:MAX_PROBLEMS]
    problems = {shown(name).strip("'"): undeclared(name, parameters) for name in unknown}
    size = 0
    for name, parameter in parameters.items():
        value = given.get(name, parameter.default)
        if name not in given and parameter.required:
            problems[name] = phrase("param.missing", "is required, and takes {}", parameter.takes)
        elif name in given and (problem := parameter.problem(value)) and not (problem is EMPTY and name in stored):
            problems[name] = problem
        elif (size := size + len(as_text(value).encode())) > MAX_BYTES:
            english = "is too long: all parameters together can have at most {} bytes"
            return problems | {name: phrase("param.too-large", english, str(MAX_BYTES))}
    return problems


def without_late(parameters: Parameters, given: Mapping[str, Any], late: Collection[str]) -> dict[str, Any]:
    """Return the values that are known now. Raises InvalidParams if a `late` one is not a parameter."""
    if problems := {name: undeclared(name, parameters) for name in late if name not in parameters}:
        raise InvalidParams(message_of(problems), problems)
    return {name: value for name, value in given.items() if name not in late}


def check_values(parameters: Parameters, given: Mapping[str, Any], stored: Collection[str] = ()) -> None:
    """Raise InvalidParams unless a run can start with these values."""
    if problems := problems_of(parameters, given, stored):
        raise InvalidParams(message_of(problems), problems)


def message_of(problems: Mapping[str, str]) -> str:
    """Return one message for the result of `problems_of`."""
    sentences = [phrase("trouble.param", "the parameter {} {}", repr(name), why) for name, why in problems.items()]
    shown = sentences[:MAX_PROBLEMS]
    return Phrase("; ".join(shown).replace("?; the", "? The"), "list", *shown)


def resolve_values(
    parameters: Parameters, given: Mapping[str, Any], time: datetime, stored: Collection[str] = ()
) -> dict[str, Value]:
    """Return the value of each parameter, with defaults and real periods. Raises InvalidParams.

    Words like `today` count from `time`, in its time zone.
    """
    check_values(parameters, given, stored)
    values = {name: given.get(name, parameter.default) for name, parameter in parameters.items()}
    for name, value in values.items():
        if parameters[name].type == "list":
            values[name] = list(value or ())
        if parameters[name].period_type:
            values[name] = real_period(values[name], time)
    return values


def agent_labels(parameters: Parameters) -> dict[str, dict[str, str]]:
    """Return the labels of each parameter that takes agents."""
    return {name: parameter.labels for name, parameter in parameters.items() if parameter.kind == "agent"}


def params_schema(parameters: Parameters) -> dict[str, Any]:
    """Return the JSON Schema of a run's `params`."""
    return {
        "$schema": "https://json-schema.org/draft/2020-12/schema",
        "type": "object",
        "properties": {name: parameter.json_schema() for name, parameter in parameters.items()},
        "required": [name for name, parameter in parameters.items() if parameter.required],
        "additionalProperties": False,
    }


def undeclared(name: str, parameters: Parameters) -> str:
    """Return the problem of a name that is not a parameter."""
    if not parameters:
        return phrase("param.none", "does not exist: this job has no parameters")
    if near := get_close_matches(str(name)[:100].lower(), parameters, n=1):
        return phrase("param.near", "does not exist; did you mean {}?", repr(near[0]))
    return phrase("param.unknown", "does not exist; this job has {}", ", ".join(parameters))
