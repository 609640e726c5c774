"""The header Idempotency-Key, which keeps a repeated request from being carried out twice.

A submission turns the key into the id that makes it repeatable, so the script that stores the work also finds a repeat.
Every other POST stores a receipt, a record that the key is in use, before it acts. Afterwards it adds its reply to the
receipt, for a repeated request to get. A reply with a secret is not added, so its repeat is refused. A request that
changes nothing, like a dry run, needs no receipt.
"""

import hashlib
import json
import re
from collections.abc import Callable
from contextlib import suppress
from dataclasses import asdict

from flask import Response
from pydantic import BaseModel

from common.domain.errors import DtsError
from common.domain.rights import Role
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from stage4_api.api.handling import problems
from stage4_api.api.handling.problems import Problem, problem_from_error
from stage4_api.api.handling.routes import Context, Reply, Request, Route, encode_json, retry_once

IDEMPOTENCY_KEY = {"Idempotency-Key": "a unique text, like a UUID; a request that repeats it is not carried out again"}
_VALID_REQUEST_ID = re.compile(r"[A-Za-z0-9._:-]{1,190}")
"""A key that can be a requestId, also with the position of a task in a batch."""


def idempotency_key(request: Request) -> str:
    """Return the header Idempotency-Key, or '' without it. A key that is not a valid requestId is hashed."""
    # The standard writes the key in quotes, and most clients don't.
    key = request.headers.get("Idempotency-Key", "").strip('" ')
    if not key or _VALID_REQUEST_ID.fullmatch(key):
        return key
    return _digest(key)


def workflow_id_for_key(context: Context, request: Request) -> str:
    """Return the workflow id that is derived from the request's Idempotency-Key, or '' if it has no key."""
    key = idempotency_key(request)
    if not key:
        return ""
    # Workflow ids are global. Only a project itself can use ids with its prefix, so the prefix prevents collisions.
    project = request.body.project or context.project or _only_project(request)
    if project == DEFAULT_PROJECT:
        return _digest(key)
    return f"{project}-{_digest(key)}"


def handle_once(
    context: Context, route: Route, request: Request, handle: Callable[[], Reply | Response], project: str
) -> Reply | Response:
    """Call `handle`, unless the request repeats an Idempotency-Key: then return the first reply. Raises Problem.

    The first reply is kept in the store as a receipt. `context` must be the server's own, because callers have no
    access to receipts. `project` is the project that the request has chosen.
    """
    if route.keeps_receipt and idempotency_key(request) and not _is_dry_run(request):
        return _handle_with_receipt(context, route, request, handle, project)
    return handle()


def _is_dry_run(request: Request) -> bool:
    """Return whether the request's query or body sets the field `dryRun`."""
    return any(getattr(part, "dry_run", False) for part in (request.query, request.body))


def _handle_with_receipt(
    context: Context, route: Route, request: Request, handle: Callable[[], Reply | Response], project: str
) -> Reply | Response:
    """Call `handle` at most once for this caller and Idempotency-Key. A repeated request gets the first reply.

    The first request claims the key by storing a receipt, and later adds its reply to that receipt.
    """
    receipt_name = _receipt_name(route, request, project)
    # The fingerprint shows whether a repeated key comes with the same query and body.
    fingerprint = _digest([_as_values(part) for part in (request.query, request.body) if part])
    # The unique `owner` makes this claim differ from that of an identical request, so only one of them finds its own.
    claim = json.dumps({"request": fingerprint, "owner": context.ids.new()})

    def swap(expected: str, new: str) -> str:
        # Compare-and-swap: store `new` only if the receipt is `expected` ('' means none). Returns what is stored then.
        return retry_once(lambda: context.service.swap_receipt(receipt_name, expected, new))

    stored = swap("", claim)
    # Another request has claimed the key first.
    if stored != claim:
        return _earlier_reply(stored, fingerprint)
    try:
        reply = handle()
    except (Problem, DtsError) as error:
        problem = error if isinstance(error, Problem) else problem_from_error(error)
        may_have_acted = problem.kind in (problems.UNANSWERED, problems.INTERNAL)
        if not may_have_acted:
            # The request was refused. Delete the receipt, so that it may be sent again with its key.
            with suppress(DtsError):
                swap(claim, "")
        raise
    # The change is stored, so a failure here must not fail the request.
    with suppress(DtsError):
        swap(claim, encode_json({"request": fingerprint, "reply": _storable(route, reply)}).decode())
    return reply


def _receipt_name(route: Route, request: Request, project: str) -> str:
    """Return a hash of the key, the caller and the target, so that no caller gets the reply to another's request."""
    roles_in_projects = sorted(request.rights.grants) if request.rights else []
    key = idempotency_key(request)
    return _digest([request.token, roles_in_projects, project, route.name, dict(request.path), key])


def _as_values(part: object) -> object:
    # A plug-in may parse its body into something else than a model.
    return part.model_dump(mode="json") if isinstance(part, BaseModel) else part


def _storable(route: Route, reply: Reply | Response) -> dict[str, object] | None:
    """Return a reply as JSON values; None if it is not a JSON document, or must not be stored."""
    if route.refuses_key or isinstance(reply, Response) or "no-store" in reply.headers.get("Cache-Control", ""):
        return None
    return asdict(reply)


def _earlier_reply(stored: str, fingerprint: str) -> Reply:
    """Return the reply in the stored receipt of an Idempotency-Key.

    Raises Problem if the receipt is for a request with another `fingerprint`, or has no reply.
    """
    receipt = json.loads(stored)
    if receipt["request"] != fingerprint:
        raise Problem(problems.KEY_IN_USE, "this Idempotency-Key was sent with another body or query; use a new key")
    if "reply" not in receipt:
        detail = (
            "the first request with this Idempotency-Key has no answer yet; try again in a moment. If this lasts, "
            "that request was interrupted: check whether it took effect, and if not, use a new key"
        )
        raise Problem(problems.KEY_IN_USE, detail, retry_after=1)
    if receipt["reply"] is None:
        detail = "the first request with this Idempotency-Key was carried out, but its answer is not kept"
        raise Problem(problems.KEY_IN_USE, detail)
    return Reply(**receipt["reply"])


def _only_project(request: Request) -> str:
    """Return the caller's project if it is an operator in exactly one, and otherwise the default project."""
    projects = request.rights.projects(Role.OPERATOR) if request.rights else None
    if projects and len(projects) == 1:
        return next(iter(projects))
    return DEFAULT_PROJECT


def _digest(value: object) -> str:
    return hashlib.blake2b(json.dumps(value, sort_keys=True, default=repr).encode(), digest_size=13).hexdigest()
