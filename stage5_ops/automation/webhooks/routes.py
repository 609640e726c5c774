"""Webhooks in the REST API: receive a delivery, and list the last ones."""

import threading

import flask
from pydantic import BaseModel, ConfigDict

from common.domain.errors import Unavailable
from dts_client.webhooks import PATH
from stage4_api.api.handling import problems
from stage4_api.api.handling.operation_routes import plain_route
from stage4_api.api.handling.problems import Problem
from stage4_api.api.handling.routes import Body, Context, Reply, Request, ResponseSpec, Route, retry_once
from stage5_ops.access.secrets.transport import is_confidential
from stage5_ops.automation.jobs.api_models import IDS
from stage5_ops.automation.webhooks.delivery import LARGEST, PING, UNSIGNED
from stage5_ops.automation.webhooks.documents import INVALID_PARAMS, HookAnswer, HookDeliveries
from stage5_ops.automation.webhooks.operations import StoreHooks
from stage5_ops.automation.webhooks.senders import read_delivery

MAX_PARALLEL_DELIVERIES, SLOT_TIMEOUT = 8, 5.0
"""How many deliveries a process passes on at once, and how many seconds others wait. Strangers can occupy no more."""
REFUSAL_TAKES = 0.1
"""Seconds. Checking a signature takes longer than finding no job, which would tell a stranger that the job exists."""
_NOT_NOW = "the server can't handle deliveries now. Deliver it again; that never starts a second run"
_UNCHECKED = "dts is reachable. This test has no signature, so neither the job nor the secret was checked"
_turns = threading.BoundedSemaphore(MAX_PARALLEL_DELIVERIES)


class HookBody(BaseModel):
    """What the sender sends: JSON, or a form with JSON in `payload`. The signature is checked on its bytes."""

    model_config = ConfigDict(extra="allow", defer_build=True)


def deliver_hook(context: Context, request: Request) -> Reply:
    """Start a job by a webhook. It needs no token of the API, but the sender's signature or token,
    with the secret that the job's `hook` names. A repeated delivery starts nothing.
    """
    confidential = is_confidential(flask.request.environ)
    delivery = read_delivery(request.headers.get, request.body, confidential=confidential)
    if delivery.sender == UNSIGNED and delivery.event == PING:
        # Bitbucket Server does not sign its test. The answer must not reveal whether the job exists.
        return Reply({"outcome": "ping", "reason": _UNCHECKED})
    if not _turns.acquire(timeout=SLOT_TIMEOUT):
        raise Problem(problems.UNAVAILABLE, _NOT_NOW)
    begun, hooks, arrival_id = context.clock.monotonic(), StoreHooks.on(context.service), context.ids.new()
    try:
        answer = retry_once(lambda: hooks.deliver_hook(request.path["jobId"], delivery, request.actor, arrival_id))
    except Unavailable as error:
        # The error's own text has addresses of the system, which are not for strangers.
        kind = problems.UNANSWERED if error.may_have_happened else problems.UNAVAILABLE
        raise Problem(kind, _NOT_NOW) from error
    finally:
        _turns.release()
    if answer["outcome"] == "refused":
        context.clock.wait(context.stopping, max(0.0, begun + REFUSAL_TAKES - context.clock.monotonic()))
        raise Problem(problems.BAD_SIGNATURE, answer["reason"])
    if "code" in answer:
        if delivery.suspends and answer["code"] in (INVALID_PARAMS, problems.JOB_PAUSED.code):
            return Reply({"outcome": "failed", "reason": answer["reason"]}, 200)
        raise Problem(problems.KINDS[answer["code"]], answer["reason"])
    return Reply(answer, 201 if answer["outcome"] == "started" else 200)


ROUTES = [
    Route(
        method="POST",
        path=f"{PATH}/{{jobId}}",
        role=None,
        handler=deliver_hook,
        answers={
            201: ResponseSpec("The run is stored.", HookAnswer),
            200: ResponseSpec(
                "No run: a ping, filtered, repeated, refused by `once`, or for GitLab invalid or paused.",
                HookAnswer,
            ),
        },
        body=Body(HookBody, bytes, LARGEST, raw=True),
        # Gitee appends its signature to the address.
        reads_query=False,
        headers={
            "X-Hub-Signature-256": "GitHub: sha256= and the HMAC of the body",
            "X-GitHub-Event": "GitHub: the event, like push",
            "X-Gitlab-Token": "GitLab: the secret; only over TLS",
            "Idempotency-Key": "GitLab, or the secret as a bearer token: tells deliveries with the same body apart",
            "X-Hub-Signature": "Bitbucket: sha256= and the HMAC of the body",
            "X-Gitee-Token": "Gitee: the secret, or its signature of X-Gitee-Timestamp; only over TLS",
            "webhook-signature": "Standard Webhooks: v1, and the HMAC of id, timestamp and body",
            "webhook-id": "Standard Webhooks: the same for all copies of a delivery",
            "webhook-timestamp": "Standard Webhooks: seconds since 1970, at most five minutes away",
        },
        problems=(
            *(problems.BAD_SIGNATURE, problems.INVALID_PARAMS, problems.INVALID_JOB, problems.QUEUE_FULL),
            *(problems.JOB_PAUSED, problems.NOT_FOUND, problems.UNAVAILABLE, problems.UNANSWERED),
        ),
        ids=IDS,
        tag="jobs",
    ),
    plain_route(
        StoreHooks.hook_deliveries,
        ResponseSpec("Its last deliveries.", HookDeliveries),
        named="listHookDeliveries",
        problems=(problems.NOT_FOUND, problems.INVALID_JOB),
        ids=IDS,
        tag="jobs",
    ),
]
