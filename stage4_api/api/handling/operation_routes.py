"""Creates the HTTP routes for operations.

An operation is a method of the task service, such as `StoreService.drain`. Its declaration gives the HTTP method, the
path and the role that a caller needs; see common.features.operations.
"""

from collections.abc import Callable, Mapping, Sequence
from functools import partial
from typing import Any, TypedDict, Unpack

from pydantic import BaseModel
from pydantic.alias_generators import to_camel

from common.domain.errors import Unanswered
from common.domain.status import Answer
from common.features.operations.declarations import Document, Operation, operation_of, role_of
from stage4_api.api.handling.problems import NOT_FOUND, Problem, ProblemType
from stage4_api.api.handling.routes import Body, Context, Handler, Reply, Request, ResponseSpec, Route, retry_once


class RouteOptions(TypedDict, total=False):
    """The optional fields of a Route that `route_for` and `plain_route` pass on."""

    problems: Sequence[ProblemType]
    query: type[BaseModel]
    body: Body | None
    headers: Mapping[str, str]
    receipt: bool
    refuses_key: bool
    read_only: bool
    named: str
    about: str
    tag: str
    ids: Mapping[str, tuple[str, str]]


def route_for(
    method: Callable[..., Any], handler: Handler, answers: Mapping[int, ResponseSpec], **options: Unpack[RouteOptions]
) -> Route:
    """Return the route of an operation, with your own handler. Raises TypeError if the operation declares no route."""
    operation = operation_of(method)
    verb, _, path = operation.route.partition(" ")
    if not path:
        raise TypeError(f"{method.__name__} declares no route; add one like 'GET /api/v1/things' to its declaration")
    options.setdefault("read_only", not operation.call.changes)
    return Route(method=verb, path=path, role=role_of(method), handler=handler, answers=answers, **options)


def plain_route(
    method: Callable[..., Any],
    answer: ResponseSpec,
    reply: Callable[[Any, str], Mapping[str, object]] = lambda result, _: result,
    **options: Unpack[RouteOptions],
) -> Route:
    """Return a route that only calls an operation of the service, and answers with its result.

    For example, a request to drain the agent web1 calls `service.drain("web1", by=caller)`. The id in the path is the
    operation's first argument. Its other parameters are filled by name, from the fields of the query and the body, and
    from `by`. A repeatable change is sent once more if its answer is lost.

    The results None and NOT_FOUND are answered with 404. `reply` turns any other result and the id into the response's
    document; by default, the result is that document. `answer` describes the response for OpenAPI.
    """
    operation = operation_of(method)

    def handle(context: Context, request: Request) -> Reply:
        path_ids = list(request.path.values())
        result = _call_operation(operation, path_ids, context, request)
        if not path_ids:
            return Reply(reply(result, ""))
        if _is_not_found(result):
            raise _not_found(route, path_ids[0])  # `route` is assigned below, before any request can arrive
        return Reply(reply(result, path_ids[0]))

    options.setdefault("named", to_camel(operation.name))
    options.setdefault("about", operation.about)
    route = route_for(method, handle, {200: answer}, **options)
    return route


def _call_operation(operation: Operation, path_ids: list[str], context: Context, request: Request) -> Any:
    """Call the service's operation with the ids in the path, and the request's fields that match its parameters."""
    fields = {**dict(request.query), **dict(request.body or ()), "by": request.actor}
    named_arguments = {name: value for name, value in fields.items() if name in operation.signature.parameters}
    arguments = operation.values(path_ids, named_arguments)  # all arguments, in the order of the parameters
    call = partial(getattr(context.service, operation.name), *arguments)
    is_change = operation.call.changes
    is_repeatable_change = is_change and operation.call.repeatable(operation.payload(arguments))
    try:
        # `retry_once` calls again if the reply is lost. Unanswered means that no reply has come.
        return retry_once(call) if is_repeatable_change else call()
    except Unanswered as error:
        # A read changes nothing, so its error need not warn that the request may have been carried out.
        error.of_read = not is_change
        raise


def _not_found(route: Route, object_id: str) -> Problem:
    """Return the 404 error for the id in the route's path, like "there is no agent 'web1'"."""
    _pattern, kind_of_object = route.ids[route.parameters[0]]
    return Problem(NOT_FOUND, f"there is no {kind_of_object} {object_id!r}")


def _is_not_found(result: object) -> bool:
    """Return whether an operation has returned None or NOT_FOUND, or an object whose `answer` is NOT_FOUND."""
    return result is None or getattr(result, "answer", result) is Answer.NOT_FOUND


def page_of(name: str) -> Callable[[tuple[list[Document], str], str], Document]:
    """Return the `reply` for an operation that returns a page and the next cursor.

    `name` is the field of the response that holds the page's items.
    """

    def reply(page: tuple[list[Document], str], _id: str) -> Document:
        items, next_cursor = page
        return {name: items, "nextCursor": next_cursor or None}

    return reply
