"""Variables: puts a task's variables into the texts of its call."""

import json
from collections.abc import Callable, Mapping
from pathlib import Path
from typing import Any, NamedTuple

from common.text.syntax.call_variables import VARIABLE, meant_variable, parameter_in
from stage5_ops.agents.http.program.messages import Refused


class Value(NamedTuple):
    """A variable at one place of a text."""

    name: str
    text: str
    is_collection: bool
    before: str
    """The finished text before it."""

    def single(self) -> str:
        """Return the text. Raises ValueError for a list or an object, which each application would read differently."""
        if self.is_collection:
            raise ValueError("is a list or an object; send it in `json`, or make a call for each item with `forEach`")
        return self.text


Encoder = Callable[[Value], str]
"""Raises ValueError, whose text continues the variable's name."""


class Variables:
    """The environment of a task, and its parameters with their types."""

    def __init__(self, environ: Mapping[str, str], params: Mapping[str, Any]) -> None:
        self._texts = dict(environ)
        self._params = params
        self._collections = set()
        for name, value in params.items():
            variable = f"PARAM_{name.upper()}"
            # The variable of a large value has only the name of this file.
            self._texts[variable] = Path(environ["TASK_PARAMS"], name).read_bytes().decode()
            if isinstance(value, list | dict):
                self._collections.add(variable)

    def fill(self, place: str, template: str, encode: Encoder) -> str:
        """Return the text with its values, which are not searched for variables again. Raises Refused."""
        text = ""
        position = 0
        for found in VARIABLE.finditer(template):
            name = found[1] or found[2]
            if name not in self._texts:
                self._check_is_text(place, found[0], name)
                continue
            text += template[position : found.start()]
            position = found.end()
            try:
                text += encode(Value(name, self._texts[name], name in self._collections, text))
            except UnicodeError:
                raise Refused(f"http.{place}: ${name} has a character that the charset lacks") from None
            except ValueError as error:
                raise Refused(f"http.{place}: ${name} {error}") from None
        return text + template[position:]

    def fill_json(self, place: str, template: Any) -> Any:
        """Return a JSON value with its variables, and with a parameter for each `{from: NAME}`. Raises Refused."""
        if isinstance(template, str):
            return self.fill(place, template, _in_json_text)
        if isinstance(template, list):
            return [self.fill_json(place, item) for item in template]
        if not isinstance(template, dict):
            return template
        if name := parameter_in(template):
            if name not in self._params:
                raise Refused(f"http.{place}: the task has no parameter {json.dumps(name)}")
            return self._params[name]
        filled = {self.fill_json(place, key): self.fill_json(place, item) for key, item in template.items()}
        if len(filled) < len(template):
            raise Refused(f"http.{place}: variables have made two keys of an object equal")
        return filled

    def _check_is_text(self, place: str, written: str, name: str) -> None:
        """Raise Refused for a missing variable. OData's $filter and GraphQL's $id are texts."""
        if written.startswith("${") and (meant := meant_variable(name, self._texts)):
            raise Refused(f"http.{place}: the task has no variable {written}; write `${{{meant}}}`")
        if name.isupper() and not name[0].isdigit():
            raise Refused(f"http.{place}: the task has no variable {written}; add it to `secrets` or `env`")


def _in_json_text(value: Value) -> str:
    if value.is_collection:
        name = value.name.removeprefix("PARAM_").lower()
        raise ValueError(f"is a list or an object, but would be sent as text; write `{{from: {name}}}`")
    return value.text
