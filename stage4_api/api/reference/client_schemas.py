"""Simplifies the schemas of the OpenAPI document, so that code generators make working clients from them.

A client outlives the server that it was generated from. So it must read answers with new fields and values, and must
send only the fields that its program has set.
"""

import json
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Any

from common.domain.parsing.field_types import SIZE

Schema = dict[str, Any]

_NULL = {"type": "null"}
_FORMATS = {"integer": "int64", "number": "double"}
"""Without a format, an integer has 32 bits in Java, where 4 GiB then reads as 0."""
_RULES_ACROSS_FIELDS = ("oneOf", "anyOf", "allOf", "not", "if", "then", "else")
"""Generators take these for other types of the object. The server still checks the rules."""


def simplify_document(document: dict[str, Any]) -> None:
    """Replace each schema of an OpenAPI document by its simple form."""
    schemas = document["components"]["schemas"]
    in_requests = schemas_in(document, "requestBody")
    in_answers = schemas_in(document, "responses")
    for name, schema in schemas.items():
        schemas[name] = _Simplifier(in_request=name in in_requests, in_answer=name in in_answers).simplify(schema)
    for operation in _operations(document):
        for parameter in operation["parameters"]:
            # Simplifying can add sentences to a description. So the description is put into the schema for that step,
            # and taken out again afterwards.
            described = parameter["schema"] | {"description": parameter["description"]}
            parameter["schema"] = _Simplifier(in_request=True, in_answer=False).simplify(described)
            parameter["description"] = parameter["schema"].pop("description")


def schemas_in(document: dict[str, Any], part: str) -> set[str]:
    """Return the names of the schemas that `part` of any operation uses, directly or through other schemas."""
    names: set[str] = set()
    unread = [operation.get(part) for operation in _operations(document)]
    while unread:
        new_names = set(_references(unread.pop())) - names
        names |= new_names
        unread += [document["components"]["schemas"][name] for name in new_names]
    return names


def _operations(document: dict[str, Any]) -> list[dict[str, Any]]:
    return [operation for methods in document["paths"].values() for operation in methods.values()]


def _references(value: Any) -> Iterator[str]:
    """Yield the name of each schema that a JSON value refers to with `$ref`, at any depth."""
    if isinstance(value, dict):
        if "$ref" in value:
            yield _type_name(value)
        value = list(value.values())
    if isinstance(value, list):
        for item in value:
            yield from _references(item)


@dataclass(frozen=True, slots=True)
class _Simplifier:
    """Simplifies a schema and its parts. The rules depend on whether clients send it, receive it, or both."""

    in_request: bool
    in_answer: bool

    def simplify(self, original: Schema) -> Schema:
        """Return a copy of a JSON schema in a simple form, from which generators can build working clients."""
        schema = dict(original)
        # Move the default to the description. A generated client would send it as if its program had chosen it.
        default = schema.pop("default", None)
        if "properties" in schema:
            schema = self._simplify_object(schema)
        elif "anyOf" in schema:
            schema = self._simplify_union(schema)
        else:
            schema = self._simplify_value(schema)
        if self.in_request and default not in (None, "", [], {}):
            _add_sentence(schema, f"Default: {json.dumps(default)}.")
        return schema

    def _simplify_object(self, original: Schema) -> Schema:
        """Simplify the schema of an object with named fields, so that generators can build clients from it."""
        schema = {key: value for key, value in original.items() if key not in _RULES_ACROSS_FIELDS}
        fields = {}
        for name, field in schema["properties"].items():
            fields[name] = self.simplify(field)
            if self.in_request and name not in schema.get("required", ()):
                # Otherwise a Java client sends each unset list as [], which can differ from its default.
                fields[name] = _nullable(fields[name])
        # Clients must accept the fields that later versions add to an answer.
        if self.in_answer:
            schema["additionalProperties"] = True
        if "equals" in fields:
            # The setter of a field named `equals` would clash with Java's Object.equals. So declare that field by a
            # pattern, for which generators make no setter.
            schema["patternProperties"] = {"^equals$": fields.pop("equals")}
            schema["additionalProperties"] = True
            _add_sentence(schema, "In a generated client, set `equals` as an additional property.")
        return schema | {"properties": fields}

    def _simplify_union(self, schema: Schema) -> Schema:
        """Replace a list of alternative types (`anyOf`), which generators handle badly, by a simpler schema.

        "An integer or null" becomes an integer that may be null. "An integer or a string" becomes a field without a
        type, whose description names both.
        """
        alternatives = schema.pop("anyOf")
        forms = [form for form in alternatives if _is_needed_by_clients(form)]
        if len(forms) == 1:
            schema = self.simplify(forms[0] | schema)
            allows_null = _NULL in alternatives
            return _nullable(schema) if allows_null else schema
        if forms:
            # The classes that are generated for unions don't compile. A field without a type takes each form.
            schema["x-anyOf"] = forms
            _add_sentence(schema, f"Type: {' or '.join(map(_type_name, forms))}.")
        return schema

    def _simplify_value(self, schema: Schema) -> Schema:
        """Simplify the schema of a map, a list or a single value, so that generators can build clients from it."""
        if len(schema.get("patternProperties", ())) == 1:
            # Generators make a map only from additionalProperties.
            [(pattern, values)] = schema.pop("patternProperties").items()
            schema["propertyNames"] = schema.get("propertyNames", {}) | {"pattern": pattern}
            schema["additionalProperties"] = values
        for key in ("items", "additionalProperties"):
            if isinstance(schema.get(key), dict):
                schema[key] = self.simplify(schema[key])
        if number_format := _FORMATS.get(str(schema.get("type"))):
            schema["format"] = number_format
        if "const" in schema:
            schema["enum"] = [schema.pop("const")]
        # A generated enum would refuse the values that later versions add, so only document the known ones.
        if self.in_answer and "enum" in schema:
            values = schema.pop("enum")
            schema["x-extensible-enum"] = values
            _add_sentence(schema, f"Known values: {', '.join(map(str, values))}.")
        return schema


def _is_needed_by_clients(alternative: Schema) -> bool:
    """Return whether a generated client must know this alternative of a union."""
    # `_simplify_union` adds null again itself. {} means "anything": a batch takes "a Submission or anything", because
    # an invalid item only fails by itself. A client should send Submissions.
    if alternative in (_NULL, {}):
        return False
    # A size is "a number, or a text like 4GiB". Clients need only the number, which is also the form in answers.
    is_size_as_text = alternative.get("pattern") == f"^{SIZE}$"
    return not is_size_as_text


def _nullable(schema: Schema) -> Schema:
    """Return a schema that also allows null. A schema without a type allows it already."""
    allows_null = "type" not in schema and "$ref" not in schema
    if allows_null:
        return schema
    form = dict(schema)
    union: Schema = {"anyOf": [form, _NULL]}
    if "description" in form:
        union["description"] = form.pop("description")
    return union


def _type_name(schema: Schema) -> str:
    return str(schema.get("$ref") or schema.get("type", "any")).rpartition("/")[2]


def _add_sentence(schema: Schema, sentence: str) -> None:
    description = schema.get("description", "").removesuffix(".")
    schema["description"] = f"{description}. {sentence}" if description else sentence
