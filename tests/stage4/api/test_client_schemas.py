"""Each field of the OpenAPI document follows the rules that generated clients need. See also tests/client/generated."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from stage4_api.api.app import ROUTES
from stage4_api.api.reference.client_schemas import Schema, schemas_in
from stage4_api.api.reference.openapi import openapi

NULL = {"type": "null"}
FAULTS: dict[str, Callable[[Schema], object]] = {
    "a default": lambda schema: "default" in schema,
    "a union": lambda schema: "anyOf" in schema and schema["anyOf"][1:] != [NULL],
    "a list of types": lambda schema: isinstance(schema.get("type"), list),
    "a composition": lambda schema: schema.keys() & {"oneOf", "allOf", "not", "if", "prefixItems", "const"},
    "32 bits": lambda schema: schema.get("type") == "integer" and schema.get("format") != "int64",
    "a map by patterns": lambda schema: "patternProperties" in schema and "properties" not in schema,
    "a name that Java has": lambda schema: schema.get("properties", {}).keys() & {"equals", "additionalProperties"},
}


@pytest.fixture(scope="module")
def document() -> Any:
    return openapi(ROUTES, tokens=True)


def walk(schemas: dict[str, Any], above: str = "") -> Iterator[tuple[str, Schema]]:
    """Yield these schemas and all their parts, each after its place."""
    for name, schema in schemas.items():
        if isinstance(schema, dict):
            place = f"{above}/{name}"
            yield place, schema
            yield from walk(schema.get("properties", {}), place)
            yield from walk({key: schema.get(key) for key in ("items", "additionalProperties")}, place)
            for form in schema.get("anyOf", ()):
                yield from walk({name: form}, above)


def walk_part(document: Any, part: str) -> Iterator[tuple[str, Schema]]:
    return walk({name: document["components"]["schemas"][name] for name in schemas_in(document, part)})


@pytest.mark.parametrize("fault", FAULTS)
def test_no_field_or_parameter_has_what_generators_get_wrong(document: Any, fault: str) -> None:
    schemas = dict(document["components"]["schemas"])
    for route in ROUTES:
        for parameter in document["paths"][route.path][route.method.lower()]["parameters"]:
            schemas[f"{route.name}?{parameter['name']}"] = parameter["schema"]
    assert [place for place, schema in walk(schemas) if FAULTS[fault](schema)] == []


def test_answers_may_get_new_fields_and_values(document: Any) -> None:
    assert {"Task", "Status", "Problem", "HttpCall"} <= schemas_in(document, "responses")
    for place, schema in walk_part(document, "responses"):
        assert "enum" not in schema, place
        assert "properties" not in schema or schema["additionalProperties"] is True, place


def test_optional_lists_and_maps_of_requests_may_be_null_so_that_clients_leave_them_out(document: Any) -> None:
    for place, schema in walk_part(document, "requestBody"):
        for name, field in schema.get("properties", {}).items():
            assert name in schema.get("required", ()) or "type" not in field, f"{place}/{name}"


def test_defaults_and_known_values_stay_in_the_descriptions(document: Any) -> None:
    schemas = document["components"]["schemas"]
    assert schemas["Chosen"]["properties"]["limit"]["description"] == "Default: 1000."
    assert "Known values: PENDING, SCHEDULED" in schemas["Status"]["description"]
    assert "Type: string or array." in schemas["Submission"]["properties"]["content"]["description"]


def test_each_route_with_a_role_takes_a_project_and_files_are_binary(document: Any) -> None:
    for route in ROUTES:
        operation = document["paths"][route.path][route.method.lower()]
        names = [parameter["name"] for parameter in operation["parameters"]]
        assert names.count("project") == bool(route.role), route.name
        for answer in operation["responses"].values():
            for content_type, content in answer.get("content", {}).items():
                is_text = content_type.startswith("text/") or content_type.endswith("json")
                assert is_text or content["schema"]["format"] == "binary", route.name


def test_the_licence_has_the_identifier_that_the_generator_requires(document: Any) -> None:
    assert document["info"]["license"]["identifier"] == "Apache-2.0"
