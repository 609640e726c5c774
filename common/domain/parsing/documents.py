"""Reads documents that people write, like schedules and workflows. Error messages name each wrong field.

A step is a task in a workflow. A Phrase is a message with an id like "document.large", by which it is translated.
"""

from collections.abc import Callable, Collection, Mapping
from typing import Any

from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails, to_json

from common.domain.errors import BadText, Rejected
from common.domain.parsing.coercion import coerce, first_valid, parse_json
from common.domain.parsing.names import ONLY_JOBS, WORKFLOW_FIELDS, error_message
from common.domain.parsing.validation import (
    OF_GROUPS,
    in_step,
    similar_fields,
    spelling_among,
)
from common.text.decoding import json_document
from common.text.phrases import Phrase, in_sequence, phrase
from common.text.syntax.values import TOO_DEEP, BadSyntax, DuplicateKey, line_of
from dts_client.field_names import step_switch

_TYPE_NAMES = frozenset({"str", "list[str]", "bool", "list[any]", "list[constrained-str]"})
"""Parts of a location that name a type, not a field."""
_WORKFLOW_LEVEL_FIELDS = ["tasks", "defaults", "notify", "lateAfter", "files"]
_DEFAULTS_FIELDS = ["env", "secrets", "retries", "timeout", "labels"]
_STEP_FIELDS = [*WORKFLOW_FIELDS, "needs"]


class DocumentReader:
    """Reads one kind of document. `what` is its name in messages; `parts` is the model of the objects in it.

    `refusal` is the class of the errors that the methods raise, and `largest` the size limit in bytes.

    `other_parts` are the models of the objects under some of its fields, where they differ.
    `not_in_task` are the fields that its `task` refuses, so that no message advises them.
    """

    def __init__(
        self,
        what: str,
        refusal: type[Rejected],
        parts: type[BaseModel],
        largest: int,
        other_parts: Mapping[str, type[BaseModel]] | None = None,
        *,
        not_in_task: Collection[str] = (),
    ) -> None:
        self._not_in_task = not_in_task
        self._other_parts = other_parts or {}
        self._what = what
        self._refusal = refusal
        self._parts = parts
        self._largest = largest

    def parse[M: BaseModel](self, model: type[M], raw: bytes | str) -> M:
        """Read untrusted JSON. Raises the refusal."""
        if len(raw) > self._largest:
            raise self._refusal(f"it is {len(raw):,} bytes long; at most {self._largest:,} are allowed")
        try:
            text: bytes | str
            if isinstance(raw, str):
                text = raw
            else:
                text = json_document(raw, f"the {self._what}")
        except BadText as error:
            raise self._refusal(f"not JSON: {error}") from None
        return self.checked(model, lambda: parse_json(model, text))

    def of[M: BaseModel](self, model: type[M], values: Mapping[str, Any]) -> M:
        """Read an object that was parsed before. Raises the refusal, with lines if the object is from a YAML file."""
        try:
            return model.model_validate(coerce(values, model), by_name=False, by_alias=True)
        except ValidationError as error:
            raise self._to_refusal(model, error, values) from None
        except RecursionError:
            raise self._refusal(TOO_DEEP) from None

    def checked[T](
        self, model: type[BaseModel], build: Callable[[], T], build_as_meant: Callable[[], T] | None = None
    ) -> T:
        """Return what `build` returns. Raises the refusal instead of pydantic's errors.

        If the values are invalid as they are, `build_as_meant` gets a second try, in which it coerces them.
        """
        try:
            if build_as_meant:
                return first_valid(build, build_as_meant)
            return build()
        except ValidationError as error:
            raise self._to_refusal(model, error, None) from None
        except DuplicateKey as error:
            raise self._refusal(str(error)) from None
        except (BadSyntax, UnicodeError, RecursionError) as error:
            raise self._refusal(f"not JSON: {error}") from None

    def check_size(self, document: Mapping[str, Any]) -> None:
        """Raise the refusal if `parse` could not read this document once it is stored."""
        size = len(to_json(document))
        if size > self._largest:
            text = f"it is {size:,} bytes long as JSON; at most {self._largest:,} are allowed"
            raise self._refusal(Phrase(text, "document.large", size, self._largest))

    def _to_refusal(self, model: type[BaseModel], error: ValidationError, values: Any) -> Rejected:
        """Return the error to raise instead of pydantic's, with one message for each invalid field."""
        messages: dict[str, str] = {}
        for detail in error.errors()[:10]:
            path = _path_of(detail)
            where = _format_path(path)
            line = line_of(values, path)
            message = self._error_message(model, detail, where)
            if line:
                message = phrase("document.line", "{} (line {})", message, line)
            # A field with several types has an error for each. One is enough.
            messages.setdefault(where, message)
        return self._refusal(in_sequence(messages.values()))

    def _error_message(self, model: type[BaseModel], detail: ErrorDetails, where: str) -> str:
        if detail["type"] == "extra_forbidden":
            hint = self._suggestion(model, where, detail["input"])
            return Phrase(f"{where!r} is not a field of a {self._what}{hint}", "document.unknown", where, hint)
        message = error_message(detail)
        if len(message) > 500:
            message = message[:500]
        if not where or message.startswith(where):
            return message
        return phrase("in-field", "{}: {}", where, message)

    def _suggestion(self, model: type[BaseModel], where: str, value: object) -> str:
        """Return the end of the error for the unknown field at the path `where`: what to write instead, or ''."""
        path, _, name = where.rpartition(".")
        if name == "approval":
            return ONLY_JOBS
        known = self._fields_at(model, path)
        switch = step_switch(name, value) if _is_step(path) else None
        if spelling := switch or spelling_among(name, value, known):
            # Such a field is valid only beside another one, so "did you mean" alone would lead to the next error.
            if spelling.field in OF_GROUPS:
                return in_step(spelling)
            return Phrase(f"; did you mean {spelling}?", "document.near", str(spelling).strip("'"))
        # `timeout` at the top of a job is in the wrong place. It is not a typo for `timezone`.
        if advice := self._advice_for_misplaced_field(model, path, name, value):
            return advice
        if similar := similar_fields(name, known):
            return Phrase(f"; did you mean {similar[0]!r}?", "document.near", similar[0])
        if _is_defaults(path):
            english = "; `defaults` takes only {}. Write other fields in the tasks"
            return phrase("document.of-defaults", english, ", ".join(known))
        return ""

    def _fields_at(self, model: type[BaseModel], path: str) -> list[str]:
        """Return the fields that the object at this path takes."""
        if path == "workflow":
            return _WORKFLOW_LEVEL_FIELDS
        if _is_defaults(path):
            return _DEFAULTS_FIELDS
        keys = path.split(".")
        part = model
        if path:
            part = self._other_parts.get(keys[0], self._parts)
        known = [info.alias or field for field, info in part.model_fields.items()]
        if _is_step(path):
            return [*known, *_STEP_FIELDS, "params"]
        if path == "task":
            return [field for field in known if field not in self._not_in_task]
        return known

    def _advice_for_misplaced_field(self, model: type[BaseModel], path: str, name: str, value: object) -> str:
        """Return where a field belongs that was written in another part of the document, or ''.

        A field of a step and a field of the whole run have different effects, so neither stands in for the other.
        """
        top_level_fields = self._fields_at(model, "")
        if "task" not in top_level_fields and "tasks" not in top_level_fields:
            return ""
        for_run = self._advice_for_run_field(model, name, value)
        if for_run and _is_step(path):
            return phrase("document.not-of-step", "; dts has this only for a whole job or schedule, not for one step")
        if path not in ("", "task", "workflow", "schedule"):
            return ""
        if for_run and path != "task":
            return for_run
        if spelling := spelling_among(name, value, _STEP_FIELDS):
            advice = in_step(spelling)
        elif not for_run and (spelling := spelling_among(name, value, self._fields_at(model, "task"))):
            advice = phrase("document.of-task", "; write {} inside the task that needs it", str(spelling))
        else:
            return for_run
        if path == "task":
            return advice
        return phrase("document.not-of-run", "{}; dts has no such field for a whole workflow", advice)

    def _advice_for_run_field(self, model: type[BaseModel], name: str, value: object) -> str:
        top_level_fields = self._fields_at(model, "")
        if spelling := spelling_among(name, value, top_level_fields):
            return phrase("document.at-top", "; write {} at the top level", str(spelling))
        for part in ("schedule", "workflow"):
            if part not in top_level_fields:
                continue
            if spelling := spelling_among(name, value, self._fields_at(model, part)):
                advice = phrase("document.inside", "; write {} inside `{}`", str(spelling), part)
                if spelling.field in ("paused", "overlap", "from", "until"):
                    english = "{}; that affects only the runs that the schedule starts"
                    return phrase("document.only-scheduled", english, advice)
                return advice
        if spelling := spelling_among(name, value, ["oneAtATime"]):
            english = "; write {} beside `task` or `workflow`, at the top of a job"
            return phrase("document.of-job", english, str(spelling))
        return ""


def _is_step(path: str) -> bool:
    """The path of a step ends in `tasks.NAME`."""
    return path.split(".")[-2:-1] == ["tasks"]


def _is_defaults(path: str) -> bool:
    return path in ("defaults", "workflow.defaults")


def _path_of(detail: ErrorDetails) -> tuple[str | int, ...]:
    """Return the location of an error. A BadField adds the path below the value that its validator has checked."""
    cause = detail.get("ctx", {}).get("error")
    return (*detail["loc"], *getattr(cause, "path", ()))


def _format_path(path: tuple[str | int, ...]) -> str:
    """Return a path like `tasks.build.timeout`, without the names of types and validators that pydantic adds."""
    parts = [str(part) for part in path if part not in _TYPE_NAMES]
    field_names = [part for part in parts if "function-" not in part]
    return ".".join(field_names)[:100]
