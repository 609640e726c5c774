"""Reads documents that people write, like schedules and workflows. Error messages name each wrong field."""

from collections.abc import Callable, Collection, Mapping
from typing import Any, TypeVar

from pydantic import BaseModel, ValidationError
from pydantic_core import ErrorDetails, to_json

from common.domain.errors import BadText, Rejected
from common.domain.parsing.coercion import coerce, first_valid, parse_json
from common.domain.parsing.names import ONLY_JOBS, WORKFLOW_FIELDS, error_message
from common.domain.parsing.validation import (
    DOCUMENT_CONFIG,
    OF_GROUPS,
    BadField,
    checking,
    in_step,
    similar_fields,
    spelling_among,
)
from common.text.decoding import json_document
from common.text.phrases import Phrase, in_sequence, phrase
from common.text.syntax.values import TOO_DEEP, BadSyntax, DuplicateKey, line_of

__all__ = ["DOCUMENT_CONFIG", "BadField", "DocumentReader", "checking", "similar_fields"]

T = TypeVar("T")
M = TypeVar("M", bound=BaseModel)
_SKIPPED = frozenset({"str", "list[str]", "bool", "list[any]", "list[constrained-str]"})
"""Parts of a location that name a type, not a field."""
_OF_WORKFLOWS = ["tasks", "notify", "lateAfter", "files"]
_OF_STEPS = [*WORKFLOW_FIELDS, "needs"]


class DocumentReader:
    """Reads one kind of document. `what` is its name in messages; `parts` is the model of the objects in it.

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
        self._what, self._refusal, self._parts, self._largest = what, refusal, parts, largest

    def parse(self, model: type[M], raw: bytes | str) -> M:
        """Read untrusted JSON. Raises the refusal."""
        if len(raw) > self._largest:
            raise self._refusal(f"it is {len(raw):,} bytes long; at most {self._largest:,} are taken")
        try:
            text = raw if isinstance(raw, str) else json_document(raw, f"the {self._what}")
        except BadText as error:
            raise self._refusal(f"not JSON: {error}") from None
        return self.checked(model, lambda: parse_json(model, text))

    def of(self, model: type[M], values: Mapping[str, Any]) -> M:
        """Read an object that was parsed before. Raises the refusal, with lines if the object is from a YAML file."""
        try:
            return model.model_validate(coerce(values, model), by_name=False, by_alias=True)
        except ValidationError as error:
            raise self._refused(model, error, values) from None
        except RecursionError:
            raise self._refusal(TOO_DEEP) from None

    def checked(
        self, model: type[BaseModel], build: Callable[[], T], build_as_meant: Callable[[], T] | None = None
    ) -> T:
        """Return what `build` returns. Raises the refusal instead of pydantic's errors."""
        try:
            return first_valid(build, build_as_meant) if build_as_meant else build()
        except ValidationError as error:
            raise self._refused(model, error, None) from None
        except DuplicateKey as error:
            raise self._refusal(str(error)) from None
        except (BadSyntax, UnicodeError, RecursionError) as error:
            raise self._refusal(f"not JSON: {error}") from None

    def check_size(self, document: Mapping[str, Any]) -> None:
        """Raise the refusal if `parse` could not read this document once it is stored."""
        if (size := len(to_json(document))) > self._largest:
            raise self._refusal(
                Phrase(
                    f"it is {size:,} bytes long as JSON; at most {self._largest:,} are taken",
                    "document.large",
                    size,
                    self._largest,
                )
            )

    def _refused(self, model: type[BaseModel], error: ValidationError, values: Any) -> Rejected:
        sentences: dict[str, str] = {}
        for detail in error.errors()[:10]:
            path = (*detail["loc"], *getattr(detail.get("ctx", {}).get("error"), "path", ()))
            parts = (str(part) for part in path if part not in _SKIPPED)
            where = ".".join(part for part in parts if "function-" not in part)[:100]
            line = line_of(values, path)
            # A field with several types has an error for each. One is enough.
            message = self._error_message(model, detail, where)
            sentences.setdefault(where, phrase("document.line", "{} (line {})", message, line) if line else message)
        return self._refusal(in_sequence(sentences.values()))

    def _error_message(self, model: type[BaseModel], detail: ErrorDetails, where: str) -> str:
        if detail["type"] == "extra_forbidden":
            hint = self._suggestion(model, where, detail["input"])
            return Phrase(f"{where!r} is not a field of a {self._what}{hint}", "document.unknown", where, hint)
        message = error_message(detail)
        message = message if len(message) <= 500 else message[:500]
        return phrase("in-field", "{}: {}", where, message) if where and not message.startswith(where) else message

    def _suggestion(self, model: type[BaseModel], where: str, value: object) -> str:
        path, _, name = where.rpartition(".")
        if name == "approval":
            return ONLY_JOBS
        known = self._fields_at(model, path)
        if spelling := spelling_among(name, value, known):
            if spelling.field in OF_GROUPS:
                return in_step(spelling)
            return Phrase(f"; did you mean {spelling}?", "document.near", str(spelling).strip("'"))
        # `timeout` at the top of a job is in the wrong place, and no typing error for `timezone`.
        is_about_runs = path.partition(".")[0] in ("", "task", "tasks", "workflow", "schedule")
        if is_about_runs and (elsewhere := self._other_place(model, name, value)):
            return elsewhere
        near = similar_fields(name, known)
        return Phrase(f"; did you mean {near[0]!r}?", "document.near", near[0]) if near else ""

    def _fields_at(self, model: type[BaseModel], path: str) -> list[str]:
        """Return the fields that the object at this path takes."""
        if path == "workflow":
            return _OF_WORKFLOWS
        part = self._other_parts.get(path.partition(".")[0], self._parts) if path else model
        known = [info.alias or field for field, info in part.model_fields.items()]
        if path.split(".")[-2:-1] == ["tasks"]:
            return [*known, *_OF_STEPS, "params"]
        return [field for field in known if path != "task" or field not in self._not_in_task]

    def _other_place(self, model: type[BaseModel], name: str, value: object) -> str:
        """Return where a field belongs that was written in another part of the document, or ''."""
        top = self._fields_at(model, "")
        if "task" not in top and "tasks" not in top:
            return ""
        if spelling := spelling_among(name, value, _OF_STEPS):
            return in_step(spelling)
        if spelling := spelling_among(name, value, top):
            return phrase("document.at-top", "; write {} at the top level", str(spelling))
        for part in ("schedule", "workflow"):
            if part in top and (spelling := spelling_among(name, value, self._fields_at(model, part))):
                return phrase("document.inside", "; write {} inside `{}`", str(spelling), part)
        if spelling := spelling_among(name, value, ["oneAtATime"]):
            english = "; write {} beside `task` or `workflow`, at the top of a job"
            return phrase("document.of-job", english, str(spelling))
        if spelling := spelling_among(name, value, self._fields_at(model, "task")):
            return phrase("document.of-task", "; write {} inside the task that needs it", str(spelling))
        return ""
