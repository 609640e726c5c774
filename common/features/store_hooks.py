"""What the features add to the store's operations. The core's store calls them only through this module. Internal.

common/store/scripts/hooks.lua does the same for the scripts.
"""

import json
from functools import lru_cache
from typing import TYPE_CHECKING, Any

from pydantic_core import from_json

from common.domain.task import Submission
from common.features.stage5.family import NO_FAMILY, Family
from common.features.stage5.flows.phases import OPEN, UNRESOLVED, VALUES, step_text
from common.features.stage5.flows.shared_values import FOR_READERS, add_shared
from common.features.stage5.jobs.approval import waiting_text
from common.features.stage5.jobs.job_run import GRANTED_VARIABLES, decode_job, encode_job
from common.features.stage5.run_warnings import encode_warnings, task_warnings
from common.features.stage5.secret_values import GRANTED, NO_SECRETS, SecretValues
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_fields, stored_key, written_limit
from common.features.stage5.trust import ORIGIN, ROLLOUT, SHARED, USES_PROGRESS, Trust, callers_trust, gives
from common.features.task_hooks import STAGE_5_FIELDS, stage_5_fields_used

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
    "written_limit",
]

NOTIFIES = ("linked", "1", "notifies")
"""The fields and values that mark a task whose end is noted for notifications (scripts/stage5/ends.lua).

The caller appends the value of `notifies`, which is `default` or `workflow`.
"""
KEYED = ("limits", "rates")
"""The fields whose keys count only within a project."""
GATED = ("secrets", "secretFiles", "submits", ORIGIN)
"""The fields of the tasks that must pass `secret_gate` when they start."""
BRIEF_SPEC = tuple(name for name in STAGE_5_FIELDS if ":" not in name)
BRIEF_STATE = ("trusted", "withheld", SHARED, ROLLOUT, USES_PROGRESS, "project")
"""With BRIEF_SPEC, the fields that can affect the choice of an agent."""


def add_marks(submission: Submission, flat: list[str]) -> None:
    """Add to the fields and values of a new task."""
    if submission.limits or submission.rates or submission.notify:
        # When the task leaves its agent, other tasks may start, or somebody is notified (scripts/lib/ending.lua).
        flat += ["linked", "1"]
    if (project := project_fields(submission.project)) or stage_5_fields_used(submission):
        # The agent of stage 1 must not claim this task.
        flat += ["stage5", "1"]
    flat += (submission.trust or callers_trust()).task_fields(needs=bool(submission.needs))
    flat += project
    if run := submission.job_run:
        flat[:0] = encode_job(run)


def default_marks(submission: Submission, *, notified: bool, of_success: bool) -> list[str]:
    """Return the fields and values with which a task outside of workflows reaches the default receivers."""
    # A project can get a receiver at any time.
    if submission.notify or not (notified or project_fields(submission.project)):
        return []
    return [*NOTIFIES, "default", *(("notifiesSuccess", "1") if of_success else ())]


def decode_state(fields: dict[str, str]) -> dict[str, Any]:
    """Return the keyword arguments of Task that the features keep in this hash."""
    running = fields["status"] == "RUNNING"
    return {
        "wait_until": fields.get("waitUntil", "") if running else "",
        "unreachable_since": fields.get("unreachableSince", "") if running else "",
        "job": decode_job(fields) if "job" in fields else None,
        "late_at": fields.get("lateAt", ""),
        "late": "late" in fields,
        "warnings": task_warnings(fields) if "warnings" in fields else (),
        "secret_values": SecretValues(json.loads(fields[GRANTED])) if GRANTED in fields else NO_SECRETS,
        "run_variables": from_json(fields[GRANTED_VARIABLES]) if GRANTED_VARIABLES in fields else {},
        "family": Family.of(fields) if "ancestry" in fields else NO_FAMILY,
        "trust": Trust.of(fields),
        "project": fields.get("project") or DEFAULT_PROJECT,
    }


@lru_cache(256)
def decode_brief_state(values: tuple[str, ...]) -> dict[str, Any]:
    """Like `decode_state`, for the values of BRIEF_STATE. The dict is cached, so don't change it."""
    fields = dict(zip(BRIEF_STATE, values, strict=True))
    return {"trust": Trust.of(fields), "project": fields["project"] or DEFAULT_PROJECT}


def waiting_reason(fields: dict[str, str]) -> str:
    """Return why a feature holds this task back, or ''."""
    if (phase := fields.get(UNRESOLVED, "")) == VALUES or (phase == OPEN and "waiting" not in fields):
        return step_text(phase)
    if "unapproved" in fields:
        return waiting_text(json.loads(fields["approval"])["role"])
    return ""


def add_reasons(redis: "Redis", keys: "Keys", parked: list[dict[str, str]]) -> None:
    """Add why they wait to the hashes of tasks that a feature has parked. Raises Unavailable."""
    # Joined agents decode tasks without loading the library redis.
    from common.features.stage5.rate_waits import add_rate_reasons

    add_rate_reasons(redis, keys, parked)
