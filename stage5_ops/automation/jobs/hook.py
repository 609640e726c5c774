"""The field `hook` of a job."""

import re
from collections.abc import Mapping
from typing import Annotated

from pydantic import BaseModel, Field, StringConstraints, field_validator

from common.domain.parsing.validation import DOCUMENT_CONFIG
from common.features.stage5.flows.references import check_pointer
from common.text.phrases import phrase
from stage5_ops.automation.jobs.parameters import Parameter

MAX_ITEMS = 50
Text = Annotated[str, StringConstraints(max_length=500)]
Texts = Annotated[list[Text], Field(min_length=1, max_length=MAX_ITEMS)]
Event = Annotated[str, StringConstraints(min_length=1, max_length=100)]


class Hook(BaseModel):
    """Lets signed requests to /api/v1/hooks/JOB start the job. Only admins write a job that has one."""

    model_config = DOCUMENT_CONFIG

    secret: str = Field(description="the name of the secret that signs deliveries, not its value")
    params: dict[str, Text] = Field(
        default_factory=dict, max_length=MAX_ITEMS, description="parameter -> JSON pointer into the body, like /ref"
    )
    only: dict[str, Text | Texts] = Field(
        default_factory=dict,
        max_length=MAX_ITEMS,
        description="JSON pointer -> the value that it must have, or a list of values; * stands for any text or item",
    )
    events: list[Event] | None = Field(
        None, min_length=1, max_length=MAX_ITEMS, description="the events that start it, like push; all if unset"
    )

    @field_validator("secret")
    @classmethod
    def _a_name(cls, name: str) -> str:
        # The text is not quoted, because it may be the value.
        if not re.fullmatch(r"[A-Za-z0-9][A-Za-z0-9._-]{0,99}", name) or name.startswith("whsec_"):
            english = "takes the name of a secret, not its value. Store the value with `dts secret set NAME --job JOB`"
            raise ValueError(phrase("hook.secret-name", english))
        return name

    @field_validator("params")
    @classmethod
    def _pointers_as_values(cls, params: dict[str, str]) -> dict[str, str]:
        for pointer in params.values():
            check_pointer(pointer)
        return params

    @field_validator("only")
    @classmethod
    def _pointers_as_keys(cls, only: dict[str, str | list[str]]) -> dict[str, str | list[str]]:
        for pointer in only:
            check_pointer(pointer)
        return only

    def check_params(self, parameters: Mapping[str, Parameter]) -> None:
        """Raise ValueError unless a delivery can give values to these parameters of the job."""
        for name in self.params:
            if name not in parameters:
                english = "hook.params: the job has no parameter {}; declare it in `params`"
                raise ValueError(phrase("hook.undeclared", english, repr(name[:70])))
        for name, parameter in parameters.items():
            if parameter.required and name not in self.params:
                english = "hook.params: the parameter {0} is required; give it a default, or a pointer like `{0}: /{0}`"
                raise ValueError(phrase("hook.required", english, name))
