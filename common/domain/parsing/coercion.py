"""Accepts the other ways to write a value that have only one meaning: 5m for 300, "2" for 2, `a` for `[a]`.

The models are strict and have one form for each value, which is the one that is stored. `coerce` converts to that
form, guided by a model's JSON schema. `widen_schema` adds the other forms to a schema, for the OpenAPI document.
"""

import re
from collections.abc import Callable, Iterator, Mapping
from contextlib import suppress
from datetime import date, timedelta
from functools import cache
from pathlib import PurePath
from typing import Any, TypeVar

from pydantic import BaseModel, ValidationError
from pydantic.alias_generators import to_camel
from pydantic_core import to_json

from common.domain.parsing.field_types import SIZE, parse_size
from common.domain.parsing.names import DURATIONS, SIZES
from common.domain.task_limits import JSON_TYPES
from common.text.decoding import trimmed
from common.text.durations import DURATION, parse_duration
from common.text.syntax.json_reader import load_json, parse_with_unique_keys
from common.text.syntax.values import UnquotedScalar, to_plain

T = TypeVar("T")
M = TypeVar("M", bound=BaseModel)
Schema = Mapping[str, Any]

EXTENSION = "x-"
"""Keys with this prefix are ignored. In YAML they hold anchors."""
_NUMBER = r"[-+]?(?:(?:0|[1-9][0-9]{0,30})(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]{1,2})?"
"""Without leading zeros, because 010 is 8 for some programs and 10 for others."""
_KEY_END = re.compile(rb'"\s*+:')
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
_IDS = frozenset({"name", "taskId", "requestId", "workflowId"})
"""Text fields that programs may send as numbers. Items of lists and maps may be numbers and booleans."""
_TEXTS: Schema = {"type": "array", "items": {"type": "string"}, "maxItems": 10_000}


def parse_json(model: type[M], text: bytes | str) -> M:
    """Read untrusted JSON in UTF-8. Raises BadSyntax and ValidationError."""
    try:
        found = model.model_validate_json(text, by_name=False, by_alias=True)
    except ValidationError:
        return validate_json(model, coerce(load_json(text), model))
    # pydantic keeps the last of two equal keys. A second pass costs 4 microseconds, and counting spares most of them.
    if len(_KEY_END.findall(text.encode() if isinstance(text, str) else text)) > len(found.__pydantic_fields_set__):
        parse_with_unique_keys(text)
    return found


def validate_json(model: type[M], values: Any) -> M:
    """Validate values that were parsed from JSON, by the rules for JSON. Raises ValidationError."""
    return model.model_validate_json(to_json(values), by_name=False, by_alias=True)


def first_valid(build: Callable[[], T], build_as_meant: Callable[[], T]) -> T:
    """Return what `build` returns or, where it refuses, what `build_as_meant` does. Raises ValidationError."""
    try:
        return build()
    except ValidationError as error:
        refused = error
    try:
        return build_as_meant()
    except ValidationError:
        raise
    except (ValueError, TypeError, RecursionError):
        # It could not be read at all, and the first error says why.
        raise refused from None


def coerce(values: Any, model: type[BaseModel]) -> Any:
    """Convert values to the forms that the model takes: {"timeout": "5m", "cwd": None} becomes {"timeout": 300}.

    Keys are field names or aliases. Values that can't be converted stay, so that the model refuses them.
    """
    schema = _schema_of(model)
    return _converted(values, schema, "", schema.get("$defs", {}))


def coerce_parameter(value: Any, parameter: Mapping[str, Any]) -> Any:
    """Convert a value to the type of a job's parameter, which is given as it was written. Internal."""
    if isinstance(plain := to_plain(value), bool) and not parameter.keys() & {"type", "choices"}:
        # Its type may have been forgotten, and the text "false" is true for a Python function.
        return plain
    kind = trimmed(str(parameter.get("type"))).lower()
    if kind == "list":
        item = {"type": parameter.get("of")}
        return [coerce_parameter(each, item) for each in value] if isinstance(value, list) else plain
    return _converted(value, {"type": JSON_TYPES.get(kind, "string")}, "", {})


@cache
def _schema_of(model: type[BaseModel]) -> Schema:
    return model.model_json_schema()


def _alternatives(schema: Schema, defined: Schema) -> Iterator[Schema]:
    """Yield the alternatives of a schema."""
    if "$ref" in schema:
        yield from _alternatives(defined[schema["$ref"].rpartition("/")[2]], defined)
    elif "anyOf" in schema:
        for one in schema["anyOf"]:
            yield from _alternatives(one, defined)
    elif "type" in schema:
        yield schema


def _converted(value: Any, schema: Schema, name: str, defined: Schema) -> Any:
    """`name` is the alias of the value's field; '' for an item of a list or a map."""
    forms = {form["type"]: form for form in _alternatives(schema, defined)}
    if isinstance(value, Mapping) and "object" in forms:
        return _object(value, forms["object"], defined)
    if (
        isinstance(value, str | UnquotedScalar)
        and "string" not in forms
        and "boolean" not in forms
        and _is_list_of_words(forms.get("array", {}), name)
    ):
        value = re.split(r"[\s,]+", str(value).strip().replace(" / ", "/"))
    if isinstance(value, list) and "array" in forms and len(value) <= forms["array"].get("maxItems", len(value)):
        return [_converted(one, forms["array"].get("items", {}), "", defined) for one in value]
    return to_plain(_scalar(value, forms, name))


def _is_list_of_words(schema: Schema, name: str) -> bool:
    # `args: -a -b` could be one argument or two.
    return schema.get("items", {}).get("type") == "string" and name != "args"


def _object(values: Mapping[Any, Any], schema: Schema, defined: Schema) -> dict[Any, Any]:
    if "properties" not in schema:
        items = next(iter(schema.get("patternProperties", {}).values()), schema.get("additionalProperties"))
        return {
            key: _converted(one, items if isinstance(items, dict) else {}, "", defined) for key, one in values.items()
        }
    fields, found = schema["properties"], {}
    # These fields of a reference take any JSON value as it is.
    of_reference = ("equals", "notEquals", "default") if {"task", "from"} <= fields.keys() else ()
    for key, value in values.items():
        name = key if key in fields or "_" not in str(key) else to_camel(key)
        if name not in fields:
            if not str(key).startswith(EXTENSION):
                found[key] = to_plain(value)
        elif name == "cwd" and str(value) == "~":
            # For YAML that is null, but people mean their home directory.
            found[key] = "~"
        elif _is_null(value):
            found |= {key: None} if name in schema.get("required", ()) or name in of_reference else {}
        elif name == "default" and not of_reference:
            found[key] = coerce_parameter(value, values)
        else:
            texts = name == "args" and trimmed(str(values.get("type"))).upper() != "CALL"
            variables = name in ("params", "forEach") and "forEach" in fields and _is_command(values)
            given = _with_digits(value) if variables else value
            found[key] = _converted(given, _TEXTS if texts else fields[name], name, defined)
    return found


def _is_command(step: Mapping[Any, Any]) -> bool:
    return "job" not in step and trimmed(str(step.get("type"))).upper() != "CALL"


def _with_digits(value: Any) -> Any:
    """Turn numbers into text where a command would get other digits than were written: 1.10 is not 1.1."""
    if isinstance(value, dict):
        return {key: _with_digits(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_with_digits, value))
    plain = to_plain(value)
    return str(value) if type(plain) in (int, float) and str(plain) != str(value) else value


def _is_null(value: Any) -> bool:
    return value is None or (isinstance(value, UnquotedScalar) and value.value is None)


def _scalar(value: Any, forms: Mapping[str, Schema], name: str) -> Any:
    if _is_null(value):
        return None
    if isinstance(value, timedelta) and forms:
        value = f"{value.total_seconds():f}s"
    if "boolean" in forms and isinstance(value, str | UnquotedScalar) and str(value).lower() in _BOOLEANS:
        return _BOOLEANS[str(value).lower()]
    if "integer" in forms or "number" in forms:
        return _number(to_plain(value), name)
    return _text(value, forms["string"], name) if "string" in forms else value


def _number(value: Any, name: str) -> Any:
    if isinstance(value, str):
        if re.fullmatch(_NUMBER, value.strip()):
            value = float(value)
        elif name in DURATIONS and (seconds := parse_duration(value)) is not None:
            value = seconds
        elif name in SIZES:
            with suppress(ValueError):
                value = parse_size(value)
    return int(value) if isinstance(value, float) and value.is_integer() else value


def _text(value: Any, schema: Schema, name: str) -> Any:
    if isinstance(value, bool):
        return value if name else str(value).lower()
    if isinstance(value, date):
        return value.isoformat()
    if isinstance(value, UnquotedScalar | PurePath) or (isinstance(value, int | float) and (not name or name in _IDS)):
        value = str(value)
    if not isinstance(value, str):
        return value
    if name == "type":
        return trimmed(value).upper()
    return next((word for word in schema.get("enum", ()) if word.lower() == value.lower()), value)


def widen_schema(schema: Schema, name: str = "") -> dict[str, Any]:
    """Return a JSON schema that also allows the forms which `coerce` converts."""
    found = dict(schema)
    if "anyOf" in schema:
        forms = [widen_schema(one, name) for one in schema["anyOf"]]
        return found | {"anyOf": [one for form in forms for one in form.get("anyOf", [form])]}
    if "properties" in schema:
        required = schema.get("required", ())
        fields = {key: widen_schema(one, key) for key, one in schema["properties"].items()}
        null = [{"type": "null"}]
        fields = {key: one if key in required else _or(one, null) for key, one in fields.items()}
        return found | {"properties": fields, "patternProperties": {f"^{EXTENSION}": {}}}
    if "patternProperties" in schema:
        found["patternProperties"] = {key: widen_schema(one) for key, one in schema["patternProperties"].items()}
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            found[key] = widen_schema(schema[key])
    return _or(found, _other_alternatives(schema, name))


def _other_alternatives(schema: Schema, name: str) -> list[Schema]:
    kind = schema.get("type")
    if kind in ("integer", "number"):
        units = f"|{DURATION}" if name in DURATIONS else f"|{SIZE}" if name in SIZES else ""
        return [{"type": "string", "pattern": rf"^\s*(?:{_NUMBER}{units})\s*$"}]
    if kind == "boolean" or "enum" in schema:
        words = "|".join(_BOOLEANS if kind == "boolean" else schema["enum"])
        any_case = re.sub("[A-Za-z]", lambda letter: f"[{letter[0].upper()}{letter[0].lower()}]", words)
        return [{"type": "string", "pattern": f"^(?:{any_case})$"}]
    if kind == "string":
        return [{"type": "number"}] if name in _IDS else [] if name else [{"type": "number"}, {"type": "boolean"}]
    return [{"type": "string"}] if _is_list_of_words(schema, name) else []


def _or(schema: dict[str, Any], others: list[Any]) -> dict[str, Any]:
    """Return a schema that also allows the others."""
    beside = {key: value for key, value in schema.items() if key in ("default", "description")}
    forms = schema.get("anyOf") or [{key: value for key, value in schema.items() if key not in beside}]
    more = [one for one in others if one not in forms]
    return {"anyOf": [*forms, *more], **beside} if more else schema
