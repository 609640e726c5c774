"""The fields that stage 5 adds to a task, and the types of `job` and `params`."""

from collections.abc import Callable, Mapping
from typing import Annotated, Any, Literal

from pydantic import Field, StringConstraints, field_validator
from pydantic.alias_generators import to_camel

from common.domain.parsing.field_types import (
    MAX_DELAY,
)
from common.domain.parsing.names import (
    EnvName,
    SecretName,
    TagName,
    UserName,
)
from common.domain.parsing.validation import BadField, checking
from common.domain.task_fields import BaseFields, FieldRules, in_field, sorted_by_key
from common.domain.task_limits import CALL
from common.features.stage5.files import BundleId
from common.features.stage5.http_call import HttpField
from common.features.stage5.jobs.parameter_names import check_names, variable_of
from common.features.stage5.rates import RateText
from common.text.phrases import phrase

JobName = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
Params = Annotated[dict[str, Any], Field(max_length=100)]
"""Values by the names of the job's parameters. The job checks them."""
LateAfter = Annotated[float, Field(gt=0, le=MAX_DELAY, allow_inf_nan=False)]
"""Seconds after which a run that was due and has not ended is late."""
LATE_AFTER = "a run that has not ended so many seconds after it was due is reported as late (stage 5)"
"""The description of `lateAfter`."""


def shortest(*spans: float | None) -> float | None:
    """Return the `lateAfter` that applies to a run for which several are set, like its job's and its schedule's."""
    return min(filter(None, spans), default=None)


class AccessFields(BaseFields):
    """Only stage 5 accepts `user`, the account that runs the task, and `secrets` and `secret_files`.

    These map variables to the names of secrets: the variable gets the value, or the path of a private file with it.
    """

    user: Annotated[UserName, FieldRules(stage=5, child="inherited")] = ""
    secrets: Annotated[dict[EnvName, SecretName], FieldRules(stage=5, child="inherited")] = Field(
        default_factory=dict, max_length=50
    )
    secret_files: Annotated[dict[EnvName, SecretName], FieldRules(stage=5, child="inherited")] = Field(
        default_factory=dict, max_length=50
    )

    _sorted_secrets = field_validator("secrets", "secret_files")(sorted_by_key)

    @property
    def secret_names(self) -> list[str]:
        """The names of all secrets that it uses, sorted."""
        return sorted({*self.secrets.values(), *self.secret_files.values()})

    def _check(self) -> None:
        super()._check()
        if self.secrets or self.secret_files:
            self._check_variables()

    def _check_variables(self) -> None:
        both = self.secrets.keys() & self.secret_files.keys()
        if twice := both | self.env.keys() & {*self.secrets, *self.secret_files}:
            english = "the variable {} is set twice: keep it in only one of env, secrets and secretFiles"
            raise ValueError(phrase("field.variable-twice", english, min(twice)))


class ServerFields(BaseFields):
    """Only stage 5 accepts these fields.

    - `dependencies`: with "inline", a PYTHON script runs with the packages that its PEP 723 header names. With
      "project", a SHELL, PYTHON or CALL task runs with the packages of the project in its `files`.
    - `late_after`: a task that has not ended so many seconds after it was due is reported as late.
    - `sandbox` isolates the task from the other processes and files of its machine.
    - `max_lost` replaces DTS_MAX_LOST, and also counts attempts that their agent stopped. With 1, only a retry starts
      the command again. For the tasks of jobs, the store takes `retries` + 1 as its default (max_lost.lua).
    - `files` is the id of an uploaded bundle. Each attempt gets a private copy of its files.
    - `submits` gives each attempt a token with which it can submit tasks, and read those.
    - `returns` is the format of the value that a command writes to the file $TASK_RETURN. With it, a function can
      return larger values.
    - `rates` maps keys to rates like "10/m". Attempts of tasks with the same key start evenly spaced, at most so often.
    """

    dependencies: Annotated[Literal["inline", "project"] | None, FieldRules(stage=5, child="free")] = None
    late_after: Annotated[LateAfter | None, FieldRules(stage=5, read_by="servers", child="free")] = None
    sandbox: Annotated[bool, FieldRules(stage=5, child="inherited")] = False
    max_lost: Annotated[int | None, FieldRules(stage=5, child="free")] = Field(default=None, ge=1, le=1000)
    files: Annotated[BundleId, FieldRules(stage=5, child="inherited")] = ""
    submits: Annotated[bool, FieldRules(stage=5, child="free")] = False
    returns: Annotated[Literal["json", "text", "lines"] | None, FieldRules(stage=5, child="free")] = None
    rates: Annotated[dict[TagName, RateText], FieldRules(stage=5, child="free")] = Field(
        default_factory=dict, max_length=10
    )

    _sorted_rates = field_validator("rates")(sorted_by_key)

    def _check(self) -> None:
        super()._check()
        if self.dependencies:
            self._check_type(
                "dependencies", ["SHELL", "PYTHON", CALL] if self.dependencies == "project" else ["PYTHON"]
            )
            self._check_dependencies()
        if self.returns not in (None, "json") and self.type == CALL:
            english = "a function always returns JSON: write `json`, or leave the field out"
            raise ValueError(in_field("returns", phrase("field.returns-json", english)))

    def _check_dependencies(self) -> None:
        if self.dependencies != "inline":
            return
        # Loaded late, because few tasks need its libraries.
        from common.features.stage5.script_header import read_header

        try:
            read_header(self.content if isinstance(self.content, str) else "")
        except ValueError as error:
            raise ValueError(in_field("dependencies", error.args[0])) from None


class HttpFields(BaseFields):
    """In stage 5, a task can have `http` instead of `content`. It then calls a URL from its agent's machine."""

    http: Annotated[HttpField | None, FieldRules(stage=5, child="free")] = None

    def _check_content(self) -> None:
        if self.http:
            self._check_http()
        else:
            super()._check_content()

    def _check_http(self) -> None:
        if self.content:
            raise ValueError(phrase("http.content", "content and http can't be combined: give one of them"))
        unused = [name for name in _ONLY_FOR_PROGRAMS if getattr(self, name)]
        if self.type != "SHELL":
            unused.insert(0, "type")
        if unused:
            english = "a task with `http` runs no program of yours; remove this field"
            raise BadField((to_camel(unused[0]),), phrase("http.no-program", english))
        with checking("kwargs"):
            check_names(self.kwargs)


def params_without_variables(spec: Any) -> list[str]:
    """Return the names of the parameters that a command gets only as files, because they don't fit into variables."""
    if spec.type == CALL or spec.http:
        return []
    return [name for name in spec.kwargs if variable_of(name) not in spec.env]


def _has_large_params(spec: Any) -> bool:
    if spec.content or spec.http:
        return bool(params_without_variables(spec))
    # Placement reads neither the command nor `env`. Its copy of `kwargs` has true for each such parameter.
    return any(spec.kwargs.values())


_ONLY_FOR_PROGRAMS = ("args", "script_encoding", "dependencies", "reuse", "retry_on", "encoded")
WAIT, PROJECT, PARAM_FILES = "onAgentLost:wait", "dependencies:project", "paramFiles"
LARGE_PARAMS = "paramFiles:large"
EXPECT_TEXT = "http:expect.text"
STAGE_5_VALUES: Mapping[str, Callable[[Any], object]] = {
    WAIT: lambda spec: spec.on_agent_lost == "wait",
    PROJECT: lambda spec: spec.dependencies == "project",
    # Only the server gives `kwargs` to a command: they become the files in $TASK_PARAMS.
    PARAM_FILES: lambda spec: spec.kwargs and spec.type != CALL,
    LARGE_PARAMS: _has_large_params,
    EXPECT_TEXT: lambda spec: spec.http and "text" in spec.http.get("expect", ()),
}
"""Values of fields that need more than their field does, and whether a task has each."""
