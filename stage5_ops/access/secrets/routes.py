"""Secrets in the REST API."""

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any, Literal

import flask
from pydantic import BaseModel, ConfigDict, Field

from common.domain.errors import Rejected
from common.text.syntax.json_reader import load_json
from common.text.syntax.values import BadSyntax, DuplicateKey
from stage4_api.api.handling.operation_routes import route_for
from stage4_api.api.handling.problems import INVALID_BODY, NOT_FOUND, NOT_JSON, SECRET_IN_USE, SECRET_REFUSED, Problem
from stage4_api.api.handling.requests import Condition, json_body
from stage4_api.api.handling.routes import ApiModel, Body, Context, Reply, Request, ResponseSpec
from stage5_ops.access.secrets.documents import RemovedSecret, RotationState, SecretList, StoredSecret, named_dependents
from stage5_ops.access.secrets.models import MAX_VALUE, NAME, SecretChange
from stage5_ops.access.secrets.operations import StoreSecrets
from stage5_ops.access.secrets.store import SecretError
from stage5_ops.access.secrets.transport import advice, is_confidential

_IDS = {"name": (NAME, "secret")}


class Removal(BaseModel):
    """Parameters for removing a secret."""

    model_config = ConfigDict(extra="forbid", frozen=True, defer_build=True)

    force: Literal["true", "false"] = Field("false", description="remove it even if something needs it")
    dry_run: bool = Field(default=False, alias="dryRun", description="answer or refuse as usual, but change nothing")


class KeyRotation(ApiModel):
    """Begins a rotation, or continues one."""

    key: Condition = Field(
        "", pattern="^([0-9a-f]{12})?$", description="`key` of the last answer; then no other is begun"
    )


def list_secrets(context: Context, _: Request) -> Reply:
    """List the secrets, without their values: who may use each, its version, and its last use."""
    with _refusals():
        return Reply(StoreSecrets.on(context.service).list_secrets())


def put_secret(context: Context, request: Request) -> Reply:
    """Create a secret, or change its value or who may use it. A value needs TLS, loopback or a private network."""
    name = request.path["name"]
    if request.body.value is not None and not is_confidential(flask.request.environ):
        raise Problem(
            SECRET_REFUSED,
            "the value was not stored, because it came over the network without TLS; others may have read it. "
            + advice(flask.request.environ),
        )
    with _refusals():
        stored = StoreSecrets.on(context.service).put_secret(name, request.body, request.actor)
    if stored is None:
        raise Problem(NOT_FOUND, f"there is no secret {name!r}; a new one needs a value")
    return Reply(stored, 201 if stored["created"] else 200)


def remove_secret(context: Context, request: Request) -> Reply:
    """Remove a secret. Tasks that have it already keep running; those that start later fail."""
    name, force = request.path["name"], request.query.force == "true"
    secrets = StoreSecrets.on(context.service)
    with _refusals():
        if request.query.dry_run:
            result = secrets.preview_remove_secret(name, force)
        else:
            result = secrets.remove_secret(name, force, request.actor)
    if result is None:
        raise Problem(NOT_FOUND, f"there is no secret {name!r}")
    users: dict[str, Any] = {kind: ids for kind, ids in result.items() if kind not in ("name", "removed")}
    if not result["removed"]:
        listed = " and ".join(f"these {kind}: {names}" for kind, names in named_dependents(users).items())
        raise Problem(SECRET_IN_USE, f"the secret {name} was not removed, because it is used by {listed}", **users)
    return Reply({"name": name, **users})


def rotate_secret_key(context: Context, request: Request) -> Reply:
    """Encrypt all secrets with a new key. Repeat the request with the answer's `key` until its `state` is done."""
    with _refusals():
        return Reply(StoreSecrets.on(context.service).rotate_secret_key(request.body.key, request.actor))


def _parse(raw: bytes) -> SecretChange:
    """The usual messages can quote parts of the body, so these say less."""
    try:
        return SecretChange.of(load_json(raw.decode()))
    except SecretError as error:
        raise Problem(INVALID_BODY, str(error)) from None
    except BadSyntax, DuplicateKey, UnicodeError, RecursionError:
        raise Problem(NOT_JSON, "the body is not JSON in UTF-8, or has a field twice") from None


@contextmanager
def _refusals() -> Iterator[None]:
    try:
        yield
    except Rejected as error:
        raise Problem(SECRET_REFUSED, str(error)) from None


ROUTES = [
    route_for(
        StoreSecrets.list_secrets,
        list_secrets,
        {200: ResponseSpec("The secrets.", SecretList)},
        problems=(SECRET_REFUSED,),
        tag="secrets",
    ),
    route_for(
        StoreSecrets.put_secret,
        put_secret,
        {200: ResponseSpec("It is changed.", StoredSecret), 201: ResponseSpec("It is created.", StoredSecret)},
        # In JSON a byte can take six.
        body=Body(SecretChange, _parse, 8 * MAX_VALUE),
        problems=(INVALID_BODY, NOT_FOUND, SECRET_REFUSED),
        ids=_IDS,
        tag="secrets",
    ),
    route_for(
        StoreSecrets.remove_secret,
        remove_secret,
        {200: ResponseSpec("It is removed.", RemovedSecret)},
        query=Removal,
        problems=(NOT_FOUND, SECRET_IN_USE, SECRET_REFUSED),
        ids=_IDS,
        tag="secrets",
    ),
    route_for(
        StoreSecrets.rotate_secret_key,
        rotate_secret_key,
        {200: ResponseSpec("The state of the rotation.", RotationState)},
        body=json_body(KeyRotation, optional=True),
        problems=(INVALID_BODY, SECRET_REFUSED),
        tag="secrets",
    ),
]
