"""Creates routes for operations. Method, path and role come from the declaration; see common.service.operations."""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, TypedDict, Unpack

from pydantic import BaseModel
from pydantic.alias_generators import to_camel

from common.domain.status import Answer
from common.service.operations import Document, operation_of, role_of
from stage4_api.api.problems import NOT_FOUND, Problem, ProblemType
from stage4_api.api.routes import Body, Context, Handler, Reply, Request, ResponseSpec, Route, retry_once


class RouteOptions(TypedDict, total=False):
    """The other fields of a Route."""

    problems: Sequence[ProblemType]
    query: type[BaseModel]
    body: Body | None
    headers: Mapping[str, str]
    named: str
    about: str
    tag: str
    ids: Mapping[str, tuple[str, str]]


def route_for(
    method: Callable[..., Any], handler: Handler, answers: Mapping[int, ResponseSpec], **options: Unpack[RouteOptions]
) -> Route:
    """Return the route of an operation, with a handler of your own. Raises TypeError if it declares none."""
    verb, _, path = operation_of(method).route.partition(" ")
    if not path:
        raise TypeError(f"{method.__name__} declares no route; add one like 'GET /api/v1/things' to its declaration")
    return Route(method=verb, path=path, role=role_of(method), handler=handler, answers=answers, **options)


def plain_route(
    method: Callable[..., Any],
    answer: ResponseSpec,
    reply: Callable[[Any, str], Mapping[str, object]] = lambda result, _: result,
    **options: Unpack[RouteOptions],
) -> Route:
    """Return the route of an operation that needs no handler of its own.

    The id in the path is its first argument. The others are `by`, and the fields of the query and the body with the
    names of its parameters. A change is repeated after a lost answer if it may be. The results None and NOT_FOUND are
    answered with 404. `reply` turns any other result and the id into the document.
    """
    operation = operation_of(method)

    def handle(context: Context, request: Request) -> Reply:
        ids, fields = list(request.path.values()), {**dict(request.query), **dict(request.body or ()), "by": request.by}
        named = {name: value for name, value in fields.items() if name in operation.signature.parameters}
        values = operation.values(ids, named)
        call = partial(getattr(context.service, operation.name), *values)
        again = operation.call.changes and operation.call.repeatable(operation.payload(values))
        result = retry_once(call) if again else call()
        if ids and (result is None or getattr(result, "answer", result) is Answer.NOT_FOUND):
            _, what = route.ids[route.parameters[0]]
            raise Problem(NOT_FOUND, f"there is no {what} {ids[0]!r}")
        return Reply(reply(result, ids[0] if ids else ""))

    options.setdefault("named", to_camel(operation.name))
    options.setdefault("about", operation.about)
    route = route_for(method, handle, {200: answer}, **options)
    return route


def page_of(name: str) -> Callable[[tuple[list[Document], str], str], Document]:
    """Return the `reply` for an operation that returns a page and the next cursor. `name` is that of the list."""
    return lambda page, _: {name: page[0], "nextCursor": page[1] or None}
