"""Accepts the other ways to write a value that have only one meaning: 5m for 300, "2" for 2, `a` for `[a]`.

The models are strict and have one form for each value, which is the one that is stored. `coerce` converts to that
form, guided by a model's JSON schema. `widen_schema` adds the other forms to a schema, for editors of job files.

An UnquotedScalar is a YAML value like 1.10 or true that keeps both its text and its value, because only its field
decides which one is meant. `to_plain` replaces it by its value. A step is a task in a workflow.
"""

import re
from collections.abc import Callable, Iterable, Iterator, Mapping
from contextlib import suppress
from datetime import date, timedelta
from functools import cache
from pathlib import PurePath
from typing import Any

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

Schema = Mapping[str, Any]

EXTENSION = "x-"
"""Keys with this prefix are ignored. In YAML they hold anchors."""
_NUMBER = r"[-+]?(?:(?:0|[1-9][0-9]{0,30})(?:\.[0-9]*)?|\.[0-9]+)(?:[eE][-+]?[0-9]{1,2})?"
"""Without leading zeros, because 010 is 8 for some programs and 10 for others."""
_KEY_END = re.compile(rb'"\s*+:')
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}
_ID_FIELDS = frozenset({"name", "taskId", "requestId", "workflowId"})
"""Text fields that programs may send as numbers. Items of lists and maps may be numbers and booleans."""
_LIST_OF_TEXTS: Schema = {"type": "array", "items": {"type": "string"}, "maxItems": 10_000}


def parse_json[M: BaseModel](model: type[M], text: bytes | str) -> M:
    """Read untrusted JSON in UTF-8. Raises BadSyntax and ValidationError."""
    try:
        instance = model.model_validate_json(text, by_name=False, by_alias=True)
    except ValidationError:
        # Most texts are valid as they are, so they are coerced only if the first try fails.
        values = coerce(load_json(text), model)
        return validate_json(model, values)
    # pydantic silently keeps the last of two equal keys. A second pass finds them, but costs 4 microseconds. So it runs
    # only if the text has more keys than the model has received fields.
    data = text.encode() if isinstance(text, str) else text
    key_count = len(_KEY_END.findall(data))
    if key_count > len(instance.__pydantic_fields_set__):
        parse_with_unique_keys(text)  # only for its error, DuplicateKey
    return instance


def validate_json[M: BaseModel](model: type[M], values: Any) -> M:
    """Validate values that were parsed from JSON, by the rules for JSON. Raises ValidationError."""
    return model.model_validate_json(to_json(values), by_name=False, by_alias=True)


def first_valid[T](build: Callable[[], T], build_as_meant: Callable[[], T]) -> T:
    """Return the result of `build` or, if that is invalid, the result of `build_as_meant`. Raises ValidationError.

    `build` uses the values as they were written, and `build_as_meant` coerces them first.
    """
    try:
        return build()
    except ValidationError as error:
        first_error = error
    try:
        return build_as_meant()
    except ValidationError:
        raise
    except ValueError, TypeError, RecursionError:
        # It could not be read at all, and the first error says why.
        raise first_error from None


def coerce(values: Any, model: type[BaseModel]) -> Any:
    """Convert values to the forms that the model takes: {"timeout": "5m", "cwd": None} becomes {"timeout": 300}.

    Keys are field names or aliases. Values that can't be converted stay, so that the model refuses them.
    """
    schema = _schema_of(model)
    return _convert(values, schema, "", schema.get("$defs", {}))


def coerce_parameter(value: Any, parameter: Mapping[str, Any]) -> Any:
    """Convert a value to the type of a job's parameter, which is given as it was written."""
    plain = to_plain(value)
    if isinstance(plain, bool) and "type" not in parameter and "choices" not in parameter:
        # Its type may have been forgotten, and the text "false" is true for a Python function.
        return plain
    kind = trimmed(str(parameter.get("type"))).lower()
    if kind == "list":
        if not isinstance(value, list):
            return plain
        item_parameter = {"type": parameter.get("of")}
        return [coerce_parameter(item, item_parameter) for item in value]
    return _convert(value, {"type": JSON_TYPES.get(kind, "string")}, "", {})


@cache
def _schema_of(model: type[BaseModel]) -> Schema:
    return model.model_json_schema()


def _alternatives(schema: Schema, definitions: Schema) -> Iterator[Schema]:
    """Yield the alternatives of a schema."""
    if "$ref" in schema:
        _, _, name = schema["$ref"].rpartition("/")
        yield from _alternatives(definitions[name], definitions)
    elif "anyOf" in schema:
        for alternative in schema["anyOf"]:
            yield from _alternatives(alternative, definitions)
    elif "type" in schema:
        yield schema


def _convert(value: Any, schema: Schema, name: str, definitions: Schema) -> Any:
    """Convert a value to a form that its schema allows. `definitions` has the schemas that `$ref` can name.

    `name` is the alias of the value's field, or '' for an item of a list or a map.
    """
    forms = {form["type"]: form for form in _alternatives(schema, definitions)}
    if isinstance(value, Mapping) and "object" in forms:
        return _convert_object(value, forms["object"], definitions)
    is_text = isinstance(value, str | UnquotedScalar)
    takes_one_word = "string" in forms or "boolean" in forms
    if is_text and not takes_one_word and _is_list_of_words(forms.get("array", {}), name):
        # A text like "a, b" stands for a list. A slash between blanks joins its neighbours into one word.
        words = str(value).strip().replace(" / ", "/")
        value = re.split(r"[\s,]+", words)
    if isinstance(value, list) and "array" in forms:
        array = forms["array"]
        # The model refuses a longer list, so its items need no conversion.
        if len(value) <= array.get("maxItems", len(value)):
            item_schema = array.get("items", {})
            return [_convert(item, item_schema, "", definitions) for item in value]
    return to_plain(_convert_scalar(value, forms, name))


def _is_list_of_words(schema: Schema, name: str) -> bool:
    # `args: -a -b` could be one argument or two.
    return schema.get("items", {}).get("type") == "string" and name != "args"


def _convert_object(values: Mapping[Any, Any], schema: Schema, definitions: Schema) -> dict[Any, Any]:
    if "properties" not in schema:
        return _convert_map(values, schema, definitions)
    fields = schema["properties"]
    converted: dict[Any, Any] = {}
    for key, value in values.items():
        name = _alias_of(key, fields)
        if name not in fields:
            # Keep an unknown field, so that the model refuses it by name.
            if not str(key).startswith(EXTENSION):
                converted[key] = to_plain(value)
        elif name == "cwd" and str(value) == "~":
            # For YAML that is null, but people mean their home directory.
            converted[key] = "~"
        elif not _is_null(value):
            converted[key] = _convert_field(value, name, values, fields, definitions)
        elif _keeps_null(name, schema):
            converted[key] = None
    return converted


def _convert_map(values: Mapping[Any, Any], schema: Schema, definitions: Schema) -> dict[Any, Any]:
    """Convert the values of an object whose keys are chosen by the user, like `env`."""
    item_schema = schema.get("additionalProperties")
    if by_pattern := schema.get("patternProperties"):
        # pydantic puts the schema of the values here if the keys must match a pattern. There is only one pattern.
        item_schema = next(iter(by_pattern.values()))
    if not isinstance(item_schema, dict):
        item_schema = {}
    return {key: _convert(item, item_schema, "", definitions) for key, item in values.items()}


def _alias_of(key: Any, fields: Schema) -> Any:
    """Return the name that a key has in the schema: `retry_delay` becomes `retryDelay`."""
    if key in fields or "_" not in str(key):
        return key
    return to_camel(key)


def _is_reference(fields: Schema) -> bool:
    """Return whether these are the fields of a reference to the result of another task."""
    return "task" in fields and "from" in fields


def _keeps_null(name: str, schema: Schema) -> bool:
    """Return whether null is kept as the value of this field. Other null fields are omitted, and get their defaults."""
    if name in schema.get("required", ()):
        return True
    # These fields of a reference take any JSON value as it is.
    return name in ("equals", "notEquals", "default") and _is_reference(schema["properties"])


def _convert_field(value: Any, name: str, parent: Mapping[Any, Any], fields: Schema, definitions: Schema) -> Any:
    """Convert the value of the field `name`. The rules for some fields depend on the other values in `parent`."""
    # The default of a job's parameter has the type that the parameter (`parent`) declares.
    if name == "default" and not _is_reference(fields):
        return coerce_parameter(value, parent)
    # The schema allows any JSON for CALL tasks, but other tasks take only texts.
    if name == "args" and not _is_call(parent):
        return _convert(value, _LIST_OF_TEXTS, name, definitions)
    # The model refuses so many steps without reading them, so they need no conversion.
    if name == "tasks" and isinstance(value, Mapping) and len(value) > fields[name].get("maxProperties", len(value)):
        return value
    # Only a step has `forEach`. Its command gets these values as text, in environment variables.
    becomes_variables = name in ("params", "forEach") and "forEach" in fields and _is_command(parent)
    if becomes_variables:
        value = _keep_written_digits(value)
    return _convert(value, fields[name], name, definitions)


def _is_call(task: Mapping[Any, Any]) -> bool:
    return trimmed(str(task.get("type"))).upper() == "CALL"


def _is_command(step: Mapping[Any, Any]) -> bool:
    return "job" not in step and not _is_call(step)


def _keep_written_digits(value: Any) -> Any:
    """Turn numbers into text where a command would get other digits than were written: 1.10 is not 1.1."""
    if isinstance(value, dict):
        return {key: _keep_written_digits(item) for key, item in value.items()}
    if isinstance(value, list):
        return list(map(_keep_written_digits, value))
    plain = to_plain(value)
    is_number = type(plain) in (int, float)
    if is_number and str(plain) != str(value):
        return str(value)
    return value


def _is_null(value: Any) -> bool:
    return value is None or (isinstance(value, UnquotedScalar) and value.value is None)


def _convert_scalar(value: Any, forms: Mapping[str, Schema], name: str) -> Any:
    if _is_null(value):
        return None
    if isinstance(value, timedelta) and forms:
        # Write it as a duration, which `_parse_number` accepts only in fields that take one.
        value = f"{value.total_seconds():f}s"
    if "boolean" in forms and isinstance(value, str | UnquotedScalar):
        word = str(value).lower()
        if word in _BOOLEANS:
            return _BOOLEANS[word]
    if "integer" in forms or "number" in forms:
        return _convert_number(to_plain(value), name)
    if "string" in forms:
        return _convert_text(value, forms["string"], name)
    return value


def _convert_number(value: Any, name: str) -> Any:
    if isinstance(value, str):
        value = _parse_number(value, name)
    if isinstance(value, float) and value.is_integer():
        return int(value)
    return value


def _parse_number(text: str, name: str) -> float | str:
    """Parse a number, or a duration or size if the field `name` takes one. Other text is returned unchanged."""
    if re.fullmatch(_NUMBER, text.strip()):
        return float(text)
    if name in DURATIONS:
        seconds = parse_duration(text)
        if seconds is not None:
            return seconds
    if name in SIZES:
        with suppress(ValueError):
            return parse_size(text)
    return text


def _convert_text(value: Any, schema: Schema, name: str) -> Any:
    """Convert a value for a text field. `name` is the field's alias, or '' for an item of a list or a map."""
    is_item = not name
    if isinstance(value, bool):
        return str(value).lower() if is_item else value
    if isinstance(value, date):
        return value.isoformat()
    takes_numbers = is_item or name in _ID_FIELDS
    is_accepted_number = takes_numbers and isinstance(value, int | float)
    if is_accepted_number or isinstance(value, UnquotedScalar | PurePath):
        value = str(value)
    if not isinstance(value, str):
        return value
    if name == "type":
        return trimmed(value).upper()
    for choice in schema.get("enum", ()):
        if choice.lower() == value.lower():
            return choice
    return value


def widen_schema(schema: Schema, name: str = "") -> dict[str, Any]:
    """Return a JSON schema that also allows the forms which `coerce` converts."""
    if "anyOf" in schema:
        return _widen_union(schema, name)
    if "properties" in schema:
        return _widen_object(schema)
    widened = dict(schema)
    if "patternProperties" in schema:
        by_pattern = schema["patternProperties"]
        widened["patternProperties"] = {pattern: widen_schema(item) for pattern, item in by_pattern.items()}
    for key in ("items", "additionalProperties"):
        if isinstance(schema.get(key), dict):
            widened[key] = widen_schema(schema[key])
    return _add_alternatives(widened, _other_alternatives(schema, name))


def _widen_union(schema: Schema, name: str) -> dict[str, Any]:
    alternatives = []
    for alternative in schema["anyOf"]:
        widened = widen_schema(alternative, name)
        # Keep the union flat.
        alternatives += widened.get("anyOf", [widened])
    return {**schema, "anyOf": alternatives}


def _widen_object(schema: Schema) -> dict[str, Any]:
    """Widen each field of an object. Also allow null for its optional fields, and keys with the prefix EXTENSION."""
    required = schema.get("required", ())
    fields = {}
    for name, field_schema in schema["properties"].items():
        widened = widen_schema(field_schema, name)
        if name not in required:
            widened = _add_alternatives(widened, [{"type": "null"}])
        fields[name] = widened
    return {**schema, "properties": fields, "patternProperties": {f"^{EXTENSION}": {}}}


def _other_alternatives(schema: Schema, name: str) -> list[Schema]:
    """Return the schemas of the other forms that `coerce` converts to this schema's type."""
    kind = schema.get("type")
    if kind in ("integer", "number"):
        return [_schema_of_number_as_text(name)]
    if kind == "boolean":
        return [_schema_of_words_in_any_case(_BOOLEANS)]
    if "enum" in schema:
        return [_schema_of_words_in_any_case(schema["enum"])]
    if kind == "string" and name in _ID_FIELDS:
        return [{"type": "number"}]
    is_item = not name
    if kind == "string" and is_item:
        return [{"type": "number"}, {"type": "boolean"}]
    if _is_list_of_words(schema, name):
        return [{"type": "string"}]
    return []


def _schema_of_number_as_text(name: str) -> Schema:
    pattern = _NUMBER
    if name in DURATIONS:
        pattern += f"|{DURATION}"
    elif name in SIZES:
        pattern += f"|{SIZE}"
    return {"type": "string", "pattern": rf"^\s*(?:{pattern})\s*$"}


def _schema_of_words_in_any_case(words: Iterable[str]) -> Schema:
    # The patterns of JSON Schema have no flag that ignores case, so "on" becomes "[Oo][Nn]".
    pattern = re.sub("[A-Za-z]", lambda letter: f"[{letter[0].upper()}{letter[0].lower()}]", "|".join(words))
    return {"type": "string", "pattern": f"^(?:{pattern})$"}


def _add_alternatives(schema: dict[str, Any], others: list[Any]) -> dict[str, Any]:
    """Return a schema that also allows the `others`. Its default and its description stay outside of the union."""
    annotations = {key: value for key, value in schema.items() if key in ("default", "description")}
    alternatives = schema.get("anyOf")
    if not alternatives:
        bare_schema = {key: value for key, value in schema.items() if key not in annotations}
        alternatives = [bare_schema]
    new_alternatives = [other for other in others if other not in alternatives]
    if not new_alternatives:
        return schema
    return {"anyOf": [*alternatives, *new_alternatives], **annotations}
