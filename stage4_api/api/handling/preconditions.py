"""The headers If-Match and If-None-Match: a route obeys them, or the request is refused.

With them, a client says "change this only if it is still the version that I have read", which it names by its ETag.

A definition is a stored job, schedule or calendar. Its ETag begins with its revision, a number that grows with each
change. A change passes that to the store, whose script compares it. So a run that has started since the definition was
read does not fail the change, although it has changed the rest of the ETag.
"""

from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from typing import Any

from werkzeug.datastructures import Headers, MultiDict
from werkzeug.http import parse_etags

from stage4_api.api.handling.problems import BAD_HEADER, PRECONDITION_FAILED, Problem
from stage4_api.api.handling.requests import EMPTY_CONDITION, parse_query
from stage4_api.api.handling.routes import Context, Reply, Request, Route, etag_of_reply

IF_MATCH = {"If-Match": "an ETag; if the definition has changed since, the answer is 412"}
PRECONDITIONS = IF_MATCH | {"If-None-Match": "*: only create it; if it exists, the answer is 412"}
_MISSING = "0"
"""The revision by which the store's scripts expect that a definition does not exist."""
_STALE = "-1"
"""A revision that no definition has."""


def check_preconditions(context: Context, route: Route, request: Request, routes: Sequence[Route]) -> None:
    """Before a handler runs, check the request's If-Match and If-None-Match, unless the handler does that itself.

    For example, a client reads a task, and then asks to retry it, with the task's ETag in If-Match. This reads the task
    again, and raises Problem (412) if it has another ETag by now. A condition that is empty or can't be checked raises
    Problem too, because the client relies on it.
    """
    # Routes without a role serve webhooks and health checks, whose senders choose their own headers.
    if not route.role:
        return
    if route.method != "GET":
        _check_not_empty(request.headers)
    handler_checks_conditions = "If-Match" in route.headers  # like that of a schedule's PUT, with `expected_revision`
    if handler_checks_conditions:
        return
    if_match = request.headers.get("If-Match")
    # `If-Match: *` means "only if it exists". Handlers answer 404 if it doesn't, except that a PUT would create it.
    is_checked_by_404 = if_match == "*" and route.method != "PUT"
    is_checked_by_make_response = route.has_etag  # a GET, whose own answer has the ETag to compare
    if if_match and not is_checked_by_404 and not is_checked_by_make_response:
        etag = _etag_of_target(context, route, request, routes)
        if not parse_etags(if_match).contains_weak(etag):
            raise Problem(PRECONDITION_FAILED, "If-Match: the target has another ETag now; nothing was changed")
    # If-None-Match is not checked here. That is harmless for a GET, which changes nothing, and for a POST, which
    # replaces nothing. But a PUT could overwrite an object that the client only wanted to create.
    if request.headers.get("If-None-Match") and route.method not in ("GET", "POST"):
        raise _unsupported("If-None-Match")


def expected_revision(request: Request, read: Callable[[], Mapping[str, Any] | None], asked: str = "") -> str:
    """Return the revision that a definition must have for the store to change it; '' if any revision will do.

    A client sends `If-Match: "3-ab12"`. If the definition has revision 3, this returns "3". The store compares it
    again, because somebody may change the definition in between. If it has revision 4, this returns _STALE.

    `read` returns the current definition, and `asked` is the query parameter `revision`. Raises Problem if
    If-None-Match fails.
    """
    if_match = request.headers.get("If-Match")
    if_none_match = request.headers.get("If-None-Match")
    if not if_match and not if_none_match:
        return asked
    definition = read()
    revision = str(definition["revision"]) if definition else _MISSING
    if if_none_match and _matches(if_none_match, revision):
        raise Problem(PRECONDITION_FAILED, f"If-None-Match: it exists, with revision {revision}; nothing was changed")
    header_names_other_revision = if_match and not _matches(if_match, revision)
    query_names_other_revision = asked not in ("", revision)
    if header_names_other_revision or query_names_other_revision:
        # Don't refuse it here: the client may be repeating its own change, whose answer was lost. The store recognizes
        # such a repeat. It refuses any other change, because no definition has the revision _STALE.
        return _STALE
    return revision


def conflict(request: Request, problem: Problem) -> Problem:
    """Return the error for a change that was refused because the revision was not the expected one.

    A client that has sent `?revision=3` gets `problem` itself, such as 409 SCHEDULE_CHANGED. One that has only sent a
    header, like If-Match, gets the same text with 412, which is HTTP's status for a failed condition.
    """
    query_names_revision = getattr(request.query, "revision", None) not in (None, "")
    if query_names_revision:
        return problem
    for name in PRECONDITIONS:
        if request.headers.get(name):
            return Problem(PRECONDITION_FAILED, f"{name}: {problem.detail}", **problem.more)
    return problem


def _check_not_empty(headers: Headers) -> None:
    for name in PRECONDITIONS:
        if name in headers and not headers[name].strip():
            raise Problem(BAD_HEADER, f"{name}: {EMPTY_CONDITION}")


def _etag_of_target(context: Context, route: Route, request: Request, routes: Sequence[Route]) -> str:
    """Return the current ETag of the object that a route changes. Raises Problem if it can't be read.

    This calls the GET route of that object: for /tasks/{taskId}/retry, it calls /tasks/{taskId}.
    """
    parent_path = route.path.rpartition("/")[0]
    paths = (route.path, parent_path)
    for reader in routes:
        # Comparing the parameters excludes the list /tasks, which is the parent of /tasks/{taskId}.
        is_target = reader.has_etag and reader.path in paths and reader.parameters == route.parameters
        # The GET route must not need a higher role than the one that the caller was checked for.
        if is_target and route.role and reader.role and route.role.covers(reader.role):
            # Make a plain GET: this request's query, body and headers are meant for the other route.
            query = parse_query(reader.query, MultiDict())
            reply = reader.handler(context, replace(request, query=query, body=None, headers=Headers()))
            if isinstance(reply, Reply):
                return etag_of_reply(reply)
    raise _unsupported("If-Match")


def _matches(header: str, revision: str) -> bool:
    """Return whether an If-Match or If-None-Match header names this revision. An ETag is "<revision>-<hash>"."""
    if revision == _MISSING:
        return False
    tags = parse_etags(header)
    # Weak tags count, because nginx marks the ETag as weak when it compresses an answer.
    named_revisions = {tag.partition("-")[0] for tag in tags.as_set(include_weak=True) if tag}
    return tags.star_tag or revision in named_revisions  # `*` matches any revision


def _unsupported(name: str) -> Problem:
    return Problem(BAD_HEADER, f"{name}: this route can't check it, so nothing was done. Leave out the header")
