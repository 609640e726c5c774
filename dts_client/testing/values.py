"""Resolves the references of a step in the test mode."""

from collections.abc import Iterable, Mapping
from contextlib import suppress
from typing import Any

from dts_client.arguments import MAX_ITEMS
from dts_client.conditions import MISMATCH, NOT_MISMATCH, WRONG_SHAPE, can_have, differs, matches, quoted, type_name
from dts_client.http import Document
from dts_client.list_params import is_element, joined
from dts_client.marks import plain
from dts_client.outcomes import to_json
from dts_client.status import Status
from dts_client.step_marks import encoded_with, escaped, escaped_constants
from dts_client.task_rules import WITH_RETURNS
from dts_client.testing.records import Record, references_of, sources_of


class BadValue(Exception):
    """The step can't have a value, and fails with this text."""


class Skipped(BadValue):
    """The step with the value was skipped."""


class WrongShape(BadValue):
    """The pointer can never fit such a value, so no default applies."""


class Values:
    """`sources` are the ended steps that the step refers to, by their names. All methods raise BadValue."""

    def __init__(self, step: Document, sources: Mapping[str, Record]) -> None:
        params, items = escaped_constants(step.get("params", {}), step.get("forEach"), step.get("encoded", ()))
        self._step, self._sources = step | {"params": params, "forEach": items}, sources

    def skipped_source(self) -> Record | None:
        """Return a skipped step whose value no default replaces."""
        for reference in references_of(self._step):
            try:
                self._read(reference, {})
            except Skipped:
                return self._sources[reference["task"]]
            except BadValue:
                continue
        return None

    def condition(self) -> Any:
        return plain(self._read(self._step.get("onlyIf", True), {}))

    def condition_holds(self) -> bool:
        condition, value = self._step.get("onlyIf"), self.condition()
        for field, compare, mismatch in (("equals", matches, MISMATCH), ("notEquals", differs, NOT_MISMATCH)):
            if isinstance(condition, dict) and (other := condition.get(field)) is not None:
                if (holds := compare(value, other)) is None:
                    raise BadValue(mismatch.format(quoted(value), type_name(value), quoted(other), type_name(other)))
                return holds
        if not isinstance(value, bool):
            raise BadValue(f"{_written(condition)} is not a boolean; to compare another value, add `equals`")
        return value

    def arguments(self, **item: Any) -> Document:
        """Return the fields `kwargs` and `encoded` of the step, or of one of its items."""
        params = self._step.get("params", {})
        renamed = any(isinstance(value, dict) and value.get("from") == "item" for value in params.values())
        values = {name: self._read(value, item) for name, value in params.items()}
        listed = sources_of({"params": {name: params[name] for name in filter(is_element, params)}})
        check_size(self._sources[name].task["returned"] for name in set(listed))
        values = joined(values) | ({} if renamed else item)
        encoded = encoded_with(self._step.get("encoded", ()), values)
        return {"kwargs": self._step.get("kwargs", {}) | values, "encoded": encoded}

    def items(self) -> list[Any]:
        source = self._step["forEach"]
        if not isinstance(items := self._read(source, {}), list):
            advice = "return a JSON list, not a set or dict. A command can use `returns: lines`"
            raise BadValue(f"forEach: {_written(source)} is not a list; {advice}")
        if len(items) > MAX_ITEMS:
            advice = "put more work into each item"
            raise BadValue(f"forEach: the list has {len(items):,} items, and the limit is {MAX_ITEMS:,}; {advice}")
        return items

    def _read(self, reference: Any, given: Document) -> Any:
        if not (isinstance(reference, dict) and (name := reference.get("task") or reference.get("from"))):
            return reference
        if "from" in reference and name not in given:
            raise BadValue(f"{_written(reference)}: only jobs have parameters; pass the value itself")
        try:
            value = self._returned(reference) if "task" in reference else given[name]
            return escaped(self._select(reference, name, plain(value))) if reference.get("at") else value
        except BadValue as error:
            if "default" in reference and not isinstance(error, WrongShape):
                with suppress(Skipped):
                    return self._read(reference["default"], {})
            raise

    def _select(self, reference: Document, name: str, value: Any) -> Any:
        for part in reference.get("at", "").split("/")[1:]:
            children = {str(at): child for at, child in enumerate(value)} if isinstance(value, list) else value
            try:
                value = children[part.replace("~1", "/").replace("~0", "~")]
            except (KeyError, TypeError):
                why = f"the value of {name!r} has nothing at {reference['at']}"
                if can_have(value, part):
                    raise BadValue(why) from None
                raise WrongShape(WRONG_SHAPE.format(why, type_name(value), repr(part))) from None
        return value

    def _returned(self, reference: Document) -> Any:
        source = self._sources[name := reference["task"]]
        if source.items and "default" in reference:
            return [
                item.task["returned"] if item.status is Status.SUCCESS else self._read(reference["default"], {})
                for item in source.items
            ]
        if source.task["reason"] == "SKIPPED":
            raise Skipped
        if source.status is not Status.SUCCESS:
            raise BadValue(f"{name!r} has no value, because it {how_it_ended(source)}")
        return source.task["returned"]


def check_size(values: Iterable[Any]) -> None:
    """Raise BadValue if these values are too large for one list."""
    if (size := sum(len(to_json(value).encode()) for value in values)) > WITH_RETURNS:
        advice = "Return less, and pass large data as files in $TASK_ARTIFACTS"
        raise BadValue(f"the values are {size:,} bytes together; at most {WITH_RETURNS:,} are allowed. {advice}")


def how_it_ended(record: Record) -> str:
    """Describe the end of a task that did not succeed."""
    return "failed" if record.status is Status.FAILED else "was cancelled"


def _written(reference: object) -> str:
    return str(reference).replace("'", "")
