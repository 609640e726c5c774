"""Finds calls that send a secret or a password to a host which the starter of a run can choose."""

import re
from collections.abc import Iterator
from typing import NamedTuple

from common.domain.task import TaskSpec
from common.features.admission.hidden_values import password_variables
from common.features.admission.mistake import Mistake, Path
from common.features.stage5.flows.references import ITEM, Reference
from common.features.stage5.http_call import texts_in, values_in
from common.features.workflows.step_spec import WorkflowTaskSpec
from common.text.passwords import spans_in_field
from common.text.phrases import phrase
from common.text.syntax.call_variables import VARIABLE, variables_in
from stage5_ops.automation.jobs.parameter_uses import Placeholder
from stage5_ops.automation.jobs.parameters import Parameter
from stage5_ops.automation.jobs.values import Parameters, variable_of

_ORIGIN = re.compile(r"(?:[^/?#]*://)?[^/?#]*")
"""The scheme, host and port of a URL. A variable at the beginning can be all of them."""


class FreeParameter(NamedTuple):
    """A parameter that chooses the host for a secret."""

    name: str
    secret: str
    """Its name; for a password in the definition, its place."""
    missing_limit: str
    """The options that would limit its values."""


def free_hosts(path: Path, task: TaskSpec, parameters: Parameters) -> Iterator[Mistake]:
    """Yield a mistake for each of the `free_parameters`."""
    english = (
        "the parameter {0} chooses who gets the secret {1}, and everybody who may run the job can set it; give {0} {2}"
    )
    for name, secret, limit in free_parameters(task, parameters):
        yield Mistake((*path, "http", "url"), "", phrase("http.free-host", english, name, secret, limit))


def free_parameters(task: TaskSpec, parameters: Parameters) -> Iterator[FreeParameter]:
    """Yield each parameter without a limit that decides where the task's call sends a secret."""
    if not task.http or not (secret := sent_secret(task)):
        return
    sources = _sources(task, parameters)
    for variable in _host_variables(task, task.http["url"]):
        name = sources.get(variable, "")
        if name in parameters and (limit := _missing_limit(parameters[name])):
            yield FreeParameter(name, secret, limit)


def sent_secret(task: TaskSpec) -> str:
    """Return the name of a secret that the task's call sends, or else the place of a password; '' without both."""
    texts = list(texts_in(task.http)) if task.http else []
    variables = [name for _, text in texts for name in variables_in(text)]
    if secret := next((task.secrets[name] for name in variables if name in task.secrets), ""):
        return secret
    # The value of a parameter comes from the starter.
    constants = {name: text for name, text in task.env.items() if text and not isinstance(text, Placeholder)}
    used = password_variables(None, task.http)
    for name in dict.fromkeys(variables):
        if name in constants and (name in used or spans_in_field(("env", name), constants[name])):
            return f"env.{name}"
    places = (place for place, text in values_in(task.http, ("http",)) if _is_literal_password(place, text))
    return ".".join(next(places, ()))


def _is_literal_password(place: Path, text: object) -> bool:
    return isinstance(text, str) and not isinstance(text, Placeholder) and bool(text and spans_in_field(place, text))


def _host_variables(task: TaskSpec, url: str) -> list[str]:
    """Return the variables that decide which machine can read the request."""
    constants = {name: text for name, text in task.env.items() if not isinstance(text, Placeholder)}
    url = VARIABLE.sub(lambda found: constants.get(found[1] or found[2], found[0]), url)
    origin = _ORIGIN.findall(url)[0]
    # A proxy can read only requests without TLS.
    proxies = [] if origin.startswith("https://") else ["HTTP_PROXY", "http_proxy"]
    return [*variables_in(origin), *proxies]


def _sources(task: TaskSpec, parameters: Parameters) -> dict[str, str]:
    """Return the parameter of the job that fills each variable; '' if a step gives it another value."""
    sources = {name: text.name for name, text in task.env.items() if isinstance(text, Placeholder)}
    sources |= {variable_of(name): name for name in parameters}
    if isinstance(task, WorkflowTaskSpec):
        items = task.for_each.param if isinstance(task.for_each, Reference) else ""
        sources |= {variable_of(name): "" if name in task.params else items for name in task.param_names}
        for name, reference in task.param_references.items():
            # A parameter may also be the default of a step's value.
            named = next((link.param for link in reference.chain if link.param), "")
            sources[variable_of(name)] = items if items and named == ITEM else named
    return sources


def _missing_limit(parameter: Parameter) -> str:
    """Return the options that would limit its values, or '' if they are limited."""
    if parameter.kind == "text" and not parameter.pattern:
        return phrase("http.limit-text", "a `pattern`, or make it a `choice` with `choices`")
    if parameter.kind in ("integer", "number") and None in (parameter.min, parameter.max):
        return phrase("http.limit-number", "`min` and `max`")
    return ""
