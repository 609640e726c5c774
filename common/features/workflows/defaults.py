"""The `defaults` of a workflow: values for all its steps.

They are copied into the steps when the workflow is read. So each check, and each stored document, has the real values
of a step. Only texts for people, like YAML and diffs, leave the copies out again (`as_written`).
"""

from collections.abc import Iterator, Mapping
from typing import Any, Self

from pydantic import BaseModel, Field, model_validator

from common.domain.parsing.names import EnvName, LabelName, LabelValue, SecretName
from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.domain.task_fields import MAX_TIMEOUT
from common.text.phrases import phrase

Fields = Mapping[str, Any]
"""A step or the defaults, with the names and values of JSON."""
_VARIABLE_FIELDS = ("env", "secrets", "secretFiles")


class StepDefaults(BaseModel):
    """Values for all steps of a workflow. Maps are merged, and a step's own value wins.

    A step with an empty map, like `secrets: {}`, gets none of that map. A step that names a job gets only `labels`,
    and only with `onEach`.
    """

    model_config = DOCUMENT_CONFIG

    env: dict[EnvName, str] = Field(default_factory=dict, max_length=1000, description="variables of each step")
    secrets: dict[EnvName, SecretName] = Field(
        default_factory=dict, max_length=50, description="variable -> name of a secret (stage 5)"
    )
    retries: int | None = Field(None, ge=0, le=100, description="how often a failed step is tried again")
    timeout: float | None = Field(None, gt=0, le=MAX_TIMEOUT, description="the time limit of each step's attempts")
    labels: dict[LabelName, LabelValue] = Field(
        default_factory=dict, max_length=20, description="only agents with these labels run the steps"
    )

    @model_validator(mode="after")
    def _each_variable_once(self) -> Self:
        if twice := self.env.keys() & self.secrets.keys():
            english = "the variable {} is set twice: keep it in only one of env, secrets and secretFiles"
            raise ValueError(phrase("field.variable-twice", english, min(twice)))
        return self

    def document(self) -> dict[str, Any]:
        """Return the fields that are set, as JSON values."""
        return self.model_dump(mode="json", exclude_defaults=True)


def with_defaults(step: Fields, defaults: Fields) -> dict[str, Any]:
    """Return a step with its real values. The step may be invalid, and may have them already."""
    fields = dict(step)
    for name, default in _defaults_for(step, defaults).items():
        if name not in step:
            fields[name] = default
        elif step[name] and isinstance(step[name], dict) and isinstance(default, dict):
            fields[name] = default | step[name]
    return fields


def overriding_fields(document: Fields, real_values: Fields, defaults: Fields) -> dict[str, Any]:
    """Return the values like `retries: 0` that a step's document omits, but that keep a default away from it."""
    return {name: real_values[name] for name in _defaults_for(document, defaults) if name not in document}


def as_written(definition: Fields) -> dict[str, Any]:
    """Return the document of a workflow, job or schedule without the values that its steps have from `defaults`."""
    if workflow := definition.get("workflow"):
        return {**definition, "workflow": as_written(workflow)}
    if not (defaults := definition.get("defaults")):
        return dict(definition)
    return {**definition, "tasks": {name: _own_fields(step, defaults) for name, step in definition["tasks"].items()}}


def unused_defaults(workflow: Fields) -> Iterator[tuple[str, ...]]:
    """Yield the path of each default in a workflow's document that no step has, like ("env", "REGION")."""
    steps = workflow["tasks"].values()
    for name, default in workflow.get("defaults", {}).items():
        values = [step[name] for step in steps if name in step]
        if isinstance(default, dict):
            yield from ((name, key) for key in default if all(own.get(key) != default[key] for own in values))
        elif default not in values:
            yield (name,)


def _own_fields(step: Fields, defaults: Fields) -> dict[str, Any]:
    fields = dict(step)
    for name, default in _defaults_for(step, defaults).items():
        if fields.get(name) == default:
            del fields[name]
        elif name in fields and isinstance(default, dict):
            fields[name] = {key: value for key, value in step[name].items() if default.get(key) != value}
    return fields


def _defaults_for(step: Fields, defaults: Fields) -> dict[str, Any]:
    """Return the defaults that apply to a step."""
    if step.get("job"):
        # The job says what it runs with. Without the labels, `onEach: true` would choose all machines.
        return {"labels": defaults["labels"]} if step.get("onEach") and "labels" in defaults else {}
    applying = dict(defaults)
    for name in defaults.keys() & _VARIABLE_FIELDS:
        # A step's own variable also wins if it is set in another of these fields.
        others = [step[other] for other in _VARIABLE_FIELDS if other != name and isinstance(step.get(other), dict)]
        applying[name] = {key: value for key, value in defaults[name].items() if not any(key in own for own in others)}
    return {name: value for name, value in applying.items() if value != {}}
