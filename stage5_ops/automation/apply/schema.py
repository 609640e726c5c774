"""The JSON Schema of the files for `dts apply`, for editors."""

from functools import cache
from typing import Any

from pydantic.json_schema import models_json_schema

from common.domain.parsing.coercion import EXTENSION, widen_schema
from common.features.schedules.timetable import ID
from stage5_ops.automation.apply.kinds import KINDS, Kind

Schema = dict[str, Any]
_REF = "#/definitions/{model}"
_FILES = "the files, folders and patterns that its tasks get, relative to this file; or the id of a bundle"
_PATH = {"type": ["string", "number"], "minLength": 1}
_PATHS = {"type": "array", "items": _PATH, "minItems": 1}
_WITH_ROOT = {
    "type": "object",
    "properties": {"root": _PATH | {"description": "a folder in the same git work tree"}, "include": _PATHS},
    "required": ["include"],
    "additionalProperties": False,
}


@cache
def file_schema() -> Schema:
    """Return the schema of one document in a file. It is draft 7, the newest that all editors know."""
    _, found = models_json_schema([(kind.model, "validation") for kind in KINDS.values()], ref_template=_REF)
    defined = {name: widen_schema(schema) for name, schema in found["$defs"].items()}
    for schema in defined.values():
        if files := schema.get("properties", {}).get("files"):
            schema["properties"]["files"] = {"anyOf": [_PATHS, _WITH_ROOT, *files["anyOf"]], "description": _FILES}
    for kind in KINDS.values():
        name = {"type": ["string", "number"], "pattern": f"^{ID}$", "description": f"the name of the {kind.name}"}
        fields = defined[kind.model.__name__]
        fields["properties"] |= {kind.id_field: name, "$schema": {"type": "string"}}
        if kind.one_of:
            fields["allOf"] = [{"anyOf": [{"required": [field]} for field in group]} for group in kind.one_of]
    lists = {
        "type": "object",
        "properties": {"$schema": {"type": "string"}} | {kind.plural: _many(kind) for kind in KINDS.values()},
        "patternProperties": {f"^{EXTENSION}": {}},
        "additionalProperties": False,
    }
    one = [_named(kind) for kind in KINDS.values()]
    return {
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": "A file for dts apply",
        "anyOf": [*one, lists, {"type": "array", "items": {"anyOf": one}}, {"type": "null"}],
        "definitions": defined,
    }


def _named(kind: Kind) -> Schema:
    return {"allOf": [_fields(kind)], "required": [kind.id_field]}


def _fields(kind: Kind) -> Schema:
    return {"$ref": _REF.format(model=kind.model.__name__)}


def _many(kind: Kind) -> Schema:
    return {"type": ["array", "object", "null"], "items": _named(kind), "additionalProperties": _fields(kind)}
