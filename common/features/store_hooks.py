"""What the features add to the store's operations. The core's store calls them only through this module.

None of these hooks writes to Redis. Those named `add_…` change their arguments; the others only return a value.
common/store/scripts/hooks.lua has the hooks of the scripts.
"""

import json
from collections.abc import Callable, Sequence
from contextlib import suppress
from functools import lru_cache
from operator import itemgetter
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from common.domain.status import Answer
from common.domain.task import Submission
from common.features.stage5.family import Family
from common.features.stage5.flows.phases import OPEN, UNRESOLVED, VALUES, step_text
from common.features.stage5.flows.shared_values import FOR_READERS, add_shared
from common.features.stage5.jobs.approval import waiting_text
from common.features.stage5.jobs.job_run import GRANTED_VARIABLES, decode_job, encode_job, start_fields
from common.features.stage5.outdated_agents import why_outdated
from common.features.stage5.run_warnings import encode_warnings, task_warnings
from common.features.stage5.secret_values import GRANTED, SecretValues
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_fields, stored_key, without_project_prefix
from common.features.stage5.trust import (
    ORIGIN,
    REUSE_GROUP,
    ROLLOUT,
    SHARED,
    SUBTASK,
    USES_PROGRESS,
    Trust,
    callers_trust,
    gives,
)
from common.features.task_hooks import STAGE_5_FIELDS, stage_5_fields_used
from common.process.plugins import Hook

if TYPE_CHECKING:
    from redis import Redis

    from common.store.keys import Keys

__all__ = [
    "FOR_READERS",
    "SHARED",
    "add_shared",
    "decode_job",
    "encode_job",
    "encode_warnings",
    "gives",
    "stored_key",
    "why_outdated",
    "without_project_prefix",
]

NOTIFIES = ("linked", "1", "notifies")
"""The fields and values that mark a task whose end is noted for notifications (automation/jobs/flows/scripts/ends.lua).

The caller appends the value of `notifies`, which is `default` or `workflow`.
"""
FIELDS_WITH_LIMIT_NAMES = ("limits", "rates")
"""The fields whose keys are local to a project, and so are stored with the project as a prefix."""
GATED = ("secrets", "secretFiles", "submits", "http", ORIGIN)
"""A task with one of these fields must pass `secret_gate` when it starts. A call may have a password itself."""
BRIEF_SPEC = tuple(name for name in STAGE_5_FIELDS if ":" not in name)
BRIEF_STATE = ("trusted", "withheld", SHARED, ROLLOUT, SUBTASK, USES_PROGRESS, "project")
"""With BRIEF_SPEC, the fields that can affect the choice of an agent."""

RetryCall = Callable[[Sequence[str]], list[str]]
NEEDS_PIECE = "NEEDS_PIECE"
_RENEW_PIECES = Hook[Callable[[Any, Sequence[str]], None]]("stage5_ops.automation.open_work.run_store:renew_for_retry")


def add_feature_fields(submission: Submission, flat: list[str]) -> None:
    """Add the features' fields to `flat`, the alternating field names and values of a new task."""
    if submission.limits or submission.rates or submission.notify:
        # When the task leaves its agent, other tasks may start, or somebody is notified (scripts/lib/ending.lua).
        flat += ["linked", "1"]
    project = project_fields(submission.project)
    if project or stage_5_fields_used(submission):
        # The agent of stage 1 must not claim this task.
        flat += ["stage5", "1"]
    trust = submission.trust or callers_trust()
    flat += trust.task_fields(needs=bool(submission.needs))
    if submission.reuse:
        flat += trust.source_fields()
    flat += project
    if run := submission.job_run:
        flat[:0] = encode_job(run) + start_fields(submission)
    else:
        flat += start_fields(submission)


def default_notification_fields(submission: Submission, *, notified: bool, of_success: bool) -> list[str]:
    """Return the fields and values with which a task outside of workflows reaches the default receivers."""
    if submission.notify:
        return []
    # A project can get a receiver at any time.
    may_have_receiver = notified or project_fields(submission.project)
    if not may_have_receiver:
        return []
    marks = [*NOTIFIES, "default"]
    if of_success:
        marks += ["notifiesSuccess", "1"]
    return marks


def decode_feature_attributes(fields: dict[str, str]) -> dict[str, Any]:
    """Return the attributes of Task that the features keep in this hash. Those of unused features are left out."""
    state: dict[str, Any] = {"trust": Trust.of(fields), "project": fields.get("project") or DEFAULT_PROJECT}
    for name in fields.keys() & _OPTIONAL_ATTRIBUTES.keys():
        attribute, decode = _OPTIONAL_ATTRIBUTES[name]
        state[attribute] = decode(fields)
    if fields["status"] == "RUNNING":
        state["wait_until"] = fields.get("waitUntil", "")
        state["unreachable_since"] = fields.get("unreachableSince", "")
    return state


@lru_cache(256)
def decode_trust_and_project(values: tuple[str, ...]) -> dict[str, Any]:
    """Like `decode_feature_attributes`, for the values of BRIEF_STATE. The dict is cached, so don't change it."""
    fields = dict(zip(BRIEF_STATE, values, strict=True))
    return {"trust": Trust.of(fields), "project": fields["project"] or DEFAULT_PROJECT}


def waiting_reason(fields: dict[str, str]) -> str:
    """Return why a feature holds this task back, or ''."""
    phase = fields.get(UNRESOLVED, "")
    if phase == VALUES or (phase == OPEN and "waiting" not in fields):
        return step_text(phase)
    if "unapproved" in fields:
        return waiting_text(json.loads(fields["approval"])["role"])
    return ""


def add_reasons(redis: Redis, keys: Keys, parked: list[dict[str, str]]) -> None:
    """Add the reason for waiting to the fields of tasks that a feature has parked. Raises Unavailable."""
    # Joined agents decode tasks without loading the library redis.
    from common.features.stage5.rate_waits import add_rate_reasons

    add_rate_reasons(redis, keys, parked)


def _child_revisions(plan: str) -> dict[str, int]:
    # Most steps have none, and their plans can be long. A task with a damaged plan can still be read.
    if '"revisions"' in plan:
        with suppress(ValueError, KeyError, TypeError, AttributeError):
            return {job_id: kept["number"] for job_id, kept in json.loads(plan)["revisions"].items()}
    return {}


_OPTIONAL_ATTRIBUTES: dict[str, tuple[str, Callable[[dict[str, str]], object]]] = {
    "step": ("child_revisions", lambda fields: _child_revisions(fields["step"])),
    "lateAt": ("late_at", itemgetter("lateAt")),
    "late": ("late", lambda _: True),
    REUSE_GROUP: ("reuse_group", itemgetter(REUSE_GROUP)),
    "job": ("job", decode_job),
    "warnings": ("warnings", task_warnings),
    GRANTED: ("secret_values", lambda fields: SecretValues(json.loads(fields[GRANTED]))),
    GRANTED_VARIABLES: ("run_variables", lambda fields: from_json(fields[GRANTED_VARIABLES])),
    "ancestry": ("family", Family.of),
}
"""The field that shows that a task uses a feature, with the attribute of Task and the function that reads it."""


def renewing_pieces(store: object, call: RetryCall) -> RetryCall:
    """Return a call of the script `retry` that first gives a run its piece of work, if the script asks for that.

    Only stage 5 can compute it, if the job's rule has changed since the run.
    """

    def call_twice(task_ids: Sequence[str]) -> list[str]:
        answers = call(task_ids)
        outdated = [task_id for task_id, answer in zip(task_ids, answers, strict=False) if answer == NEEDS_PIECE]
        if not outdated:
            return answers
        _RENEW_PIECES.target(store, outdated)
        again = call(outdated)
        # A retry of all tasks together answers for all.
        new = dict(zip(outdated if len(again) == len(outdated) else task_ids, again, strict=False))
        answers = [new.get(task_id, answer) for task_id, answer in zip(task_ids, answers, strict=False)]
        return [Answer.STALE_STATE if answer == NEEDS_PIECE else answer for answer in answers]

    return call_twice
