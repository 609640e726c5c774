"""Creates the OpenAPI 3.1 document from the declarations of the routes."""

from collections.abc import Iterable, Sequence
from itertools import groupby
from typing import Any

from pydantic import BaseModel, TypeAdapter
from pydantic.json_schema import GenerateJsonSchema, JsonSchemaMode

from common.domain.task import Submission
from common.features.stage5.teams.projects import PROJECT_ID
from common.process.release import release
from stage4_api.api.handling import models, problems
from stage4_api.api.handling.idempotency import IDEMPOTENCY_KEY
from stage4_api.api.handling.problems import CONTENT_TYPE, ProblemType
from stage4_api.api.handling.routes import NoQuery, ResponseSpec, Route
from stage4_api.api.reference.client_schemas import simplify_document

REF = "#/components/schemas/{model}"
EVERYWHERE = (
    *(problems.BAD_REQUEST, problems.BAD_PATH, problems.BAD_QUERY, problems.FOREIGN_CALLER),
    *(problems.URI_TOO_LONG, problems.HEADERS_TOO_LARGE, problems.INTERNAL),
)
"""The problems that any request can have."""
WITH_BODY = (problems.NOT_JSON, problems.UNSUPPORTED_MEDIA_TYPE)
WITH_ROLE = (
    *(problems.UNAUTHENTICATED, problems.FORBIDDEN, problems.RATE_LIMITED),
    *(problems.UNAVAILABLE, problems.UNANSWERED),
)
ABOUT = """The REST API of dts, a distributed task scheduler. After the answer 201 (or 200, for a repeated requestId) a
task is stored, and will end as SUCCESS, FAILED or CANCELLED. Errors are problem documents (RFC 9457); programs compare
their `code`. Later versions may add fields and values to answers. Durations are in seconds and sizes in bytes;
requests may also write them like 5m and 4GiB."""
_LICENSE = {"name": "Apache-2.0", "identifier": "Apache-2.0"}


def openapi(routes: Sequence[Route], *, tokens: bool) -> dict[str, Any]:
    """Return the OpenAPI document for these routes. `tokens` says whether requests need a token."""
    document = strict_openapi(routes, tokens=tokens)
    simplify_document(document)
    return document


def strict_openapi(routes: Sequence[Route], *, tokens: bool) -> dict[str, Any]:
    """Return the document with the exact schemas of this version's models, which generators can't use."""
    definitions = _schemas(routes)
    paths: dict[str, dict[str, Any]] = {}
    for route in routes:
        operations = paths.setdefault(route.path, {})
        operations[route.method.lower()] = _operation(route)
    security: list[dict[str, Any]] = []
    if tokens:
        security.append({"token": []})
    return {
        "openapi": "3.1.0",
        "info": {"title": "dts", "version": release(), "description": ABOUT, "license": _LICENSE},
        "servers": [{"url": "/"}],
        "paths": paths,
        "components": {
            "schemas": definitions,
            "securitySchemes": {"token": {"type": "http", "scheme": "bearer"}},
        },
        "security": security,
        "x-problems": [
            {"code": kind.code, "status": kind.status, "title": kind.title} for kind in problems.KINDS.values()
        ],
    }


def _operation(route: Route) -> dict[str, Any]:
    """Return the OpenAPI description of one route."""
    description = route.text
    first_sentence = description.partition(".")[0]
    if route.role:
        description += f" Needs the role {route.role}."
    operation = {
        "operationId": route.name,
        "tags": [route.tag or _tag(route.path)],
        "summary": first_sentence.partition(":")[0],
        "description": description,
        "parameters": _parameters(route),
        # Java clients then take optional parameters by name, so a new one changes no method's signature.
        "x-group-parameters": True,
        "responses": {**_answers(route), **_problems(route)},
    }
    if route.body:
        schema = {"$ref": REF.format(model=route.body.model.__name__)}
        operation["requestBody"] = {
            "required": not route.body.optional,
            "content": {"application/json": {"schema": schema}},
        }
    if not route.role:
        # An empty list overrides the document's default, and says that this route needs no token.
        operation["security"] = []
    return operation


def _tag(path: str) -> str:
    for tag in ("agents", "schedules", "workflows", "tasks"):
        if f"/{tag}" in path:
            return tag
    return "service"


def _parameters(route: Route) -> list[dict[str, Any]]:
    """Return the OpenAPI parameters of a route. Each route that needs a role also takes `project` in its query."""
    parameters = [*_parameters_in_path(route), *_parameters_in_query(route.query), *_parameters_in_headers(route)]
    has_project = any(parameter["name"] == "project" for parameter in parameters)
    if route.role and not has_project:
        schema = {"type": "string", "pattern": f"^(?:{PROJECT_ID.pattern})?$"}
        parameters.append({"name": "project", "in": "query", "description": "the project to work in", "schema": schema})
    return parameters


def _parameters_in_path(route: Route) -> Iterable[dict[str, Any]]:
    for name in route.parameters:
        pattern, what = route.ids[name]
        schema = {"type": "string", "pattern": pattern}
        yield {"name": name, "in": "path", "required": True, "description": f"the {what}'s id", "schema": schema}


def _parameters_in_query(model: type[BaseModel]) -> Iterable[dict[str, Any]]:
    found = model.model_json_schema(by_alias=True, schema_generator=_Schema, ref_template=REF)
    for name, schema in found.get("properties", {}).items():
        description = schema.pop("description", "")
        yield {"name": name, "in": "query", "description": description, "schema": schema}


def _parameters_in_headers(route: Route) -> Iterable[dict[str, Any]]:
    """Yield the request headers that the route declares, and the standard ones that apply to it."""
    known = dict(route.headers)
    if route.keeps_receipt:  # its reply is stored, and returned to a repeated request
        known |= IDEMPOTENCY_KEY
    if route.has_etag:
        known["If-None-Match"] = "an ETag; if it is still current, the answer is 304"
    for name, about in known.items():
        yield {"name": name, "in": "header", "description": about, "schema": {"type": "string"}}


def _answers(route: Route) -> dict[str, Any]:
    found = {str(status): _answer(returns) for status, returns in route.answers.items()}
    if route.has_etag:
        found["200"]["headers"]["ETag"] = _header("changes whenever the document does")
        found["304"] = {"description": "The document has not changed.", "headers": _common_headers()}
    return found


def _answer(returns: ResponseSpec) -> dict[str, Any]:
    """Return the OpenAPI description of one successful response: its headers, and the schema of its body."""
    named = {name: _header(about) for name, about in returns.headers.items()}
    if returns.model:
        schema = {"$ref": REF.format(model=returns.model.__name__)}
    elif returns.content_type == "application/octet-stream":
        schema = {"type": "string", "format": "binary"}
    else:
        schema = {"type": "string"}
    return {
        "description": returns.about,
        "headers": _common_headers() | named,
        "content": {returns.content_type: {"schema": schema}},
    }


def _problems(route: Route) -> dict[str, Any]:
    """Return the error responses that a route can give, in OpenAPI's format and by HTTP status."""
    kinds = [*EVERYWHERE, *route.problems, problems.TOO_LARGE]
    if route.body:
        kinds += WITH_BODY
    else:
        kinds.append(problems.BODY_NOT_TAKEN)
    if route.role:
        kinds += [*WITH_ROLE, problems.BAD_HEADER]
    if route.keeps_receipt:
        kinds.append(problems.KEY_IN_USE)
    if "If-Match" in route.headers:
        kinds.append(problems.PRECONDITION_FAILED)
    ordered = sorted(set(kinds), key=lambda kind: (kind.status, kind.code))
    by_status = groupby(ordered, key=lambda kind: kind.status)
    return {str(status): _problem(list(group)) for status, group in by_status}


def _problem(kinds: Sequence[ProblemType]) -> dict[str, Any]:
    """Return the OpenAPI response for these kinds of problems, which all have the same HTTP status."""
    headers = _common_headers()
    if any(kind in problems.RETRY_AFTER for kind in kinds):
        headers["Retry-After"] = _header("after how many seconds to try again")
    if problems.UNAUTHENTICATED in kinds:
        headers["WWW-Authenticate"] = _header("the required authentication")
    if kinds[0].status == 405:
        headers["Allow"] = _header("the methods of this path")
    return {
        "description": "; ".join(f"{kind.code}: {kind.title}" for kind in kinds),
        "headers": headers,
        "content": {CONTENT_TYPE: {"schema": {"$ref": REF.format(model="Problem")}}},
    }


def _common_headers() -> dict[str, Any]:
    return {"X-Request-Id": _header("the request's id, from the request or new; it is also in the log")}


def _header(about: str) -> dict[str, Any]:
    return {"description": about, "schema": {"type": "string"}}


def _schemas(routes: Sequence[Route]) -> dict[str, Any]:
    """Return the JSON schemas of the models that these routes use, sorted by name."""
    # The schemas of Submission and Problem are always needed, because others refer to them by name.
    request_models: set[type[BaseModel]] = {Submission}
    response_models: set[type] = {models.Problem}
    for route in routes:
        if route.body:
            request_models.add(route.body.model)
        response_models |= {answer.model for answer in route.answers.values() if answer.model}
    query_models = {route.query for route in routes if route.query is not NoQuery}
    body_schemas = _generate_schemas(request_models, "validation")
    schemas = (
        _generate_schemas(query_models, "validation")
        | _generate_schemas(response_models, "serialization")
        | body_schemas
    )
    # Queries are lists of parameters, so only the schemas that they refer to are needed.
    query_names = {model.__name__ for model in query_models}
    return {name: schemas[name] for name in sorted(schemas) if name not in query_names}


def _generate_schemas(wanted: Iterable[type], mode: JsonSchemaMode) -> dict[str, Any]:
    """Return the JSON schemas of these models, and of all that they refer to, by name.

    `mode` is "validation" for the models of requests, and "serialization" for those of responses.
    """
    ordered = sorted(wanted, key=lambda model: model.__name__)
    _, found = TypeAdapter.json_schemas(
        [(model, mode, TypeAdapter(model)) for model in ordered],
        by_alias=True,
        ref_template=REF,
        schema_generator=_Schema,
    )
    return dict(found.get("$defs", {}))


class _Schema(GenerateJsonSchema):
    """A schema generator that is as strict as the models, and adds no titles that only repeat a field's name."""

    def field_title_should_be_set(self, schema: Any) -> bool:
        return False

    def typed_dict_schema(self, schema: Any) -> dict[str, Any]:
        return super().typed_dict_schema(schema) | {"additionalProperties": False}

    def dict_schema(self, schema: Any) -> dict[str, Any]:
        found = super().dict_schema(schema)
        if "patternProperties" in found:
            # The models refuse names that don't match the pattern; without this, the schema would allow them.
            return found | {"additionalProperties": False}
        return found
