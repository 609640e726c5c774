"""The further fields of a task that every stage has, by subject. TaskSpec has them all."""

from typing import Annotated, Literal

from pydantic import Field, field_validator

from common.domain.parsing.field_types import HIGHEST, MAX_DELAY, USUAL, Directory, Instant, Memory, text_encoding
from common.domain.parsing.names import LabelName, LabelValue, StrategyName, TagName, TagValue, TaskId
from common.domain.task_fields import MAX_ARGUMENTS, BadItem, BaseFields, FieldRules, in_field, sorted_by_key
from common.domain.task_limits import CALL
from common.text.phrases import phrase
from dts_client.task_rules import FAILURE_WITHOUT_NEEDS, is_exception_name


class PlacementFields(BaseFields):
    """Only agents with all of its `labels` run it; `strategy` chooses among them, the scheduler's default if empty.

    Tasks with a higher `priority` start first, but their advantage is limited. `tags` are for finding tasks.
    """

    labels: Annotated[dict[LabelName, LabelValue], FieldRules(basic=True, child="inherited")] = Field(
        default_factory=dict, max_length=20
    )
    strategy: StrategyName = ""
    tags: dict[TagName, TagValue] = Field(default_factory=dict, max_length=20)
    priority: int = Field(default=USUAL, ge=0, le=HIGHEST)

    _sorted_labels = field_validator("labels", "tags")(sorted_by_key)

    def given_priority(self) -> dict[str, int]:
        """Return the field `priority` if it was set, even to its default.

        Without that field, a task that another task submits inherits the priority of that task.
        """
        if "priority" in self.model_fields_set:
            return {"priority": self.priority}
        return {}


class TimingFields(BaseFields):
    """The task starts at `start_at` at the earliest, or `delay` seconds after it was submitted.

    If it has not started by `start_by`, or within `start_within` seconds after it could have, it is FAILED. Retries
    have no such deadline.
    """

    start_at: Instant | None = None
    delay: float = Field(default=0.0, ge=0, le=MAX_DELAY)
    start_by: Instant | None = None
    start_within: float | None = Field(default=None, gt=0, le=MAX_DELAY)

    def _check(self) -> None:
        super()._check()
        if self.start_at and self.delay:
            raise ValueError(phrase("field.two-starts", "startAt and delay can't be combined: give one of them"))
        if self.start_by and self.start_within is not None:
            raise ValueError(
                phrase("field.two-deadlines", "startBy and startWithin can't be combined: give one of them")
            )
        if self.start_by and self.start_at and self.start_by <= self.start_at:
            raise ValueError(phrase("field.never-starts", "startBy is not after startAt: it could never start"))


class ProcessFields(BaseFields):
    """`memory` (in bytes) and `processes` (threads included) limit all processes of the task together.

    They can't exceed the agent's own limits per task. An agent that can't enforce them does not run the task.

    The task runs in the directory `cwd` on the agent's machine, by default in a new one. `script_encoding` is for
    scripts that are not UTF-8: encoding `content` with it gives the original bytes.
    """

    memory: Memory | None = None
    processes: int | None = Field(default=None, ge=1, le=1_000_000)
    cwd: Annotated[Directory | None, FieldRules(read_by="agents", child="free")] = None
    script_encoding: Annotated[str, FieldRules(read_by="agents", child="free")] = Field(default="", max_length=40)

    def _check(self) -> None:
        super()._check()
        if self.script_encoding:
            self._check_encoding()

    def _check_encoding(self) -> None:
        # This call only raises for an unknown encoding. The name stays as written, because stored digests include it.
        text_encoding(self.script_encoding)
        try:
            "".join(self.content).encode(self.script_encoding)
        except UnicodeError:
            raise ValueError(f"scriptEncoding: {self.script_encoding} lacks characters of the content") from None


class NeedsFields(BaseFields):
    """A task with `needs`, the ids of other tasks, waits until they have ended. Then `when` decides whether it runs.

    `limits` maps keys to numbers: the task starts only while fewer than so many tasks with that key are with agents,
    whoever submitted them.
    """

    limits: Annotated[
        dict[TagName, Annotated[int, Field(ge=1, le=1_000_000)]], FieldRules(read_by="agents", child="free")
    ] = Field(default_factory=dict, max_length=10)
    needs: Annotated[list[TaskId], FieldRules(read_by="agents", child="free")] = Field(
        default_factory=list, max_length=1000
    )
    when: Annotated[Literal["success", "failure", "always"], FieldRules(read_by="nobody", child="free")] = "success"

    _sorted_limits = field_validator("limits")(sorted_by_key)

    def _check(self) -> None:
        """Raise ValueError if the task's dependencies, `needs`, have a duplicate, or are required but missing."""
        super()._check()
        runs_only_if_dependency_fails = self.when == "failure"
        if self.needs or runs_only_if_dependency_fails:
            self._check_needs()

    def _check_needs(self) -> None:
        # Without `needs`, this method is called only for `when: failure`.
        if not self.needs:
            raise ValueError(FAILURE_WITHOUT_NEEDS)
        if len(set(self.needs)) < len(self.needs):
            raise ValueError(in_field("needs", phrase("field.needs-twice", "names a task more than once")))


class ReuseFields(BaseFields):
    """With `reuse`, a CALL task runs in a long-lived worker process instead of a process of its own."""

    reuse: Annotated[bool, FieldRules(child="free")] = False


class CallFields(ReuseFields):
    """If a CALL task has `retry_on`, the names of exception classes, other exceptions are not retried.

    `encoded` has the positions and names of the arguments in which the client has marked values like UUIDs.
    """

    retry_on: Annotated[list[Annotated[str, Field(max_length=200)]], FieldRules(child="free")] = Field(
        default_factory=list, max_length=50
    )
    encoded: Annotated[
        list[Annotated[int, Field(ge=0)] | Annotated[str, Field(max_length=200)]], FieldRules(child="free")
    ] = Field(default_factory=list, max_length=MAX_ARGUMENTS + 1000)

    @field_validator("retry_on")
    @classmethod
    def _validate_exception_names(cls, names: list[str]) -> list[str]:
        for number, name in enumerate(names):
            if not is_exception_name(name):
                english = "must be a built-in exception, or have its module, like urllib.error.URLError"
                raise BadItem(number, phrase("field.exception", english))
        return names

    def _check(self) -> None:
        """Raise ValueError if an option that is only for Python function calls is set on a task of another type."""
        super()._check()
        has_call_option = self.reuse or self.retry_on or self.encoded
        if has_call_option:
            for option in ("reuse", "retry_on", "encoded"):
                self._check_type(option, types=[CALL])
