"""What processes of different versions understand. Internal.

An agent ignores the fields of a task that it does not know, and would run the task wrongly: one of version 0.1.0 in
another directory than `cwd`. So each agent lists its fields in its lease, and a task waits for one that has them all.

Schedulers and task-managers all work on the same data, so each must have the FEATURES that are in use.

STAGE_5_FIELDS use both ways. Each is a field that an agent lists only if it was built with it, and a feature that only
schedulers and task-managers of stage 5 announce. So earlier stages refuse such tasks.
"""

from collections.abc import Iterable, Mapping
from operator import itemgetter

from pydantic.alias_generators import to_camel

from common.domain.task import DEFAULTS, TaskSpec
from common.domain.task_fields import FIRST
from common.features.notifications.receivers import NotifyValue, needs_0_3, needs_0_5, needs_0_6, secrets_of_receivers
from common.features.stage5.fields import PROJECT, WAIT
from common.features.stage5.trust import REFUSE, SHARED, WITHHELD
from common.features.task_hooks import DECLARED, STAGE_5_FIELDS, stage_5_fields_used
from common.features.workflows.workflow import WorkflowTaskSpec
from dts_client.list_params import is_element

USER, MAX_LOST = "user", "maxLost"
SECRETS, SECRET_FILES = "secrets", "secretFiles"
REUSE, DEPENDENCIES, SANDBOX = "reuse", "dependencies", "sandbox"
FILES, RETURNS, SUBMITS = "files", "returns", "submits"
RETRY_ON, ENCODED = "retryOn", "encoded"
LATE_AFTER, CALENDAR, AFTER = "lateAfter", "calendar", "after"
SERVER_FIELDS = {
    **{to_camel(name): name for name, since in DECLARED.items() if (since.stage, since.read_by) == (5, "servers")},
    CALENDAR: "calendar",
    AFTER: "after",
    "oneAtATime": "one_at_a_time",
    "onDayOff": "on_day_off",
    "anyInput": "any_input",
    "startByNext": "start_by_next",
}
"""The fields of tasks, workflows, schedules and jobs that only stage 5 has, but that agents need not know."""
STEPS = "steps"
"""Values between the steps of a workflow, conditions, forEach and rollouts. Agents need not know them."""
RELEASES = "releases"
"""The fields of steps, and their forms, that version 0.10.0 lacks. Agents need not know them."""
DEFAULT = "default"
"""The `default` of a reference."""
LISTS = "params:lists"
"""The elements of a list in `params`, and more than 100 `params`."""
FROM_PARAMETER = "from"
"""{from: NAME} in the env, labels or command of a job."""
JOINED_AGENTS, JOBS, ARCHIVE = "joined-agents", "jobs", "archive"
APPROVAL, HOOK, ALLOW_EMPTY = "approval", "hook", "allowEmpty"
PROJECTS = "projects"
"""The projects of teams. PROJECT is a Python project."""
GUESTS = "guests"
"""An agent lists this among its fields if it keeps the tasks of other projects apart from those of its owner."""
PARAMS_0_7 = "params-0.7"
NOTIFY_SECRET = "notify:secret"  # noqa: S105
STAGE_5_FEATURES = frozenset(
    {
        *STAGE_5_FIELDS,
        *SERVER_FIELDS,
        NOTIFY_SECRET,
        JOINED_AGENTS,
        JOBS,
        ARCHIVE,
        APPROVAL,
        HOOK,
        ALLOW_EMPTY,
        PARAMS_0_7,
    }
) | {STEPS, RELEASES, DEFAULT, LISTS, SHARED, FROM_PARAMETER, PROJECTS}
"""The features that only schedulers and task-managers of stage 5 announce. ARCHIVE: only managers that have one."""
FIELDS = (
    *(name for name in map(to_camel, TaskSpec.model_fields) if name not in {*STAGE_5_FIELDS, *SERVER_FIELDS}),
    WITHHELD,
    SHARED,
)
"""The fields of a task that all agents of this version understand."""
_LATER = {name: since for name, since in DECLARED.items() if since.stage == 1 and since.version != FIRST.version}
_ADDED = [name for name, since in _LATER.items() if since.read_by in ("all", "agents")]
"""The fields of all stages that an older agent may lack."""
_SINCE_0_2 = [name for name in _ADDED if DECLARED[name].version == "0.2.0"]
_FOR_SERVERS = {to_camel(name): name for name, since in _LATER.items() if since.read_by in ("all", "servers")}
STORED_BY_AGENT = frozenset({"limits", "notify"})
"""Fields that take effect when the result is stored. An agent that reports to a task-manager does not need them."""
_added = itemgetter(*_ADDED)
_UNUSED = _added(DEFAULTS)
_NOT_EVERYWHERE = frozenset((*map(to_camel, _ADDED), *STAGE_5_FIELDS))

NOTIFY_0_3, NOTIFY_0_5, NOTIFY_0_6 = "notify-0.3", "notify-0.5", "notify-0.6"
AGENT_LABELS = "agent-labels"
FEATURES = {
    NOTIFY_0_3: "notify: several receivers, headers, the event `succeeded` and the chats of version 0.3.0",
    NOTIFY_0_5: "notify: the events `late` and `approval`",
    NOTIFY_0_6: "notify: the events `warning`, `problem` and `resolved`",
    **{name: f"the field `{name}`" for name in _FOR_SERVERS},
    ENCODED: "arguments that are not plain JSON (the field `encoded`)",
    AGENT_LABELS: "new labels for a running agent",
}
"""The features that an older scheduler or task-manager would break, and how to name them to users."""
_OF_ANY_PART = {**SERVER_FIELDS, FILES: "files"}


def features_used(
    notify: Iterable[NotifyValue | None], tasks: Iterable[TaskSpec] = (), around: Iterable[object] = ()
) -> list[str]:
    """Return the features that a submission needs, given all its `notify` fields and all its tasks.

    `around` has its workflow, schedule or job.
    """
    tasks = list(tasks)
    used = {name for task in tasks for name in stage_5_fields_used(task)}
    for task in tasks:
        used.update(name for name, field in _FOR_SERVERS.items() if task.__dict__[field] != DEFAULTS[field])
        if isinstance(task, WorkflowTaskSpec) and _uses_steps(task):
            used.add(STEPS)
            used.update([LISTS] if len(task.params) > 100 or any(map(is_element, task.params)) else [])
            used.update([RELEASES] if _runs_job_on_each(task) else [])
            used.update([RELEASES] if task.reached or isinstance(task.at_once, str | list) else [])
            used.update(DEFAULT for reference in task.references.values() if reference.has_default)
        if isinstance(task, WorkflowTaskSpec) and (
            task.allow_failure or getattr(task.only_if, "not_equals", None) is not None
        ):
            used.add(RELEASES)
        # `getattr` is slow for the fields that a model lacks.
        used.update(name for name, attribute in _OF_ANY_PART.items() if task.__dict__.get(attribute))
    for part in around:
        used.update(name for name, attribute in _OF_ANY_PART.items() if getattr(part, attribute, None))
    features = sorted(used)
    if newer := [value for value in notify if value and needs_0_3(value)]:
        features += [NOTIFY_SECRET, NOTIFY_0_3] if any(map(secrets_of_receivers, newer)) else [NOTIFY_0_3]
        features += [NOTIFY_0_5] if any(map(needs_0_5, newer)) else []
        features += [NOTIFY_0_6] if any(map(needs_0_6, newer)) else []
    return features


def _runs_job_on_each(step: WorkflowTaskSpec) -> bool:
    return bool(step.on_each and (step.job or step.job_on_each))


def _uses_steps(step: WorkflowTaskSpec) -> bool:
    values = step.params and (not step.job or any(to.task for to in step.param_references.values()))
    rollout = step.at_once or step.stop_after or step.require_all or not isinstance(step.on_each, bool)
    return bool(values or _runs_job_on_each(step) or rollout) or step.only_if is not None or step.for_each is not None


def fields_used(spec: TaskSpec) -> frozenset[str]:
    """Return the fields of this task that some agents don't understand."""
    values, of_stage_5 = _added(spec.__dict__), frozenset(stage_5_fields_used(spec))
    if values == _UNUSED:
        return of_stage_5
    return of_stage_5.union(to_camel(name) for name in _ADDED if spec.__dict__[name] != DEFAULTS[name])


def fields_lacking(lease: Mapping[str, str]) -> frozenset[str]:
    """Return the fields that the agent with this lease does not understand."""
    if "fields" in lease:
        known = set(lease["fields"].split(","))
    else:
        known = set(map(to_camel, _SINCE_0_2)) if version_of(lease) == "0.2.0" else set()
    if WAIT in known or "joined" in lease:
        # All agents of stage 5 use the start gate and leave their results to a task-manager, which is all it needs.
        known.add(MAX_LOST)
    return _NOT_EVERYWHERE - known


def takes_guests(lease: Mapping[str, str]) -> bool:
    """Return whether the agent with this lease can run the tasks of a project to which it is lent."""
    return "joined" in lease and GUESTS in lease.get("fields", "").split(",") and lease.get("untrusted") != REFUSE


def lacks_only_uv(lacking: frozenset[str]) -> bool:
    """Return whether an agent would have these fields if it had uv."""
    return lacking - {PROJECT} == {DEPENDENCIES}


def version_of(lease: Mapping[str, str]) -> str | None:
    """Return the version of the agent with this lease; None if it is unknown.

    Version 0.2.0 reports itself as 0.1.0, or as 0 if it is not installed. Version 0.1.0 reports none.
    """
    version = lease.get("version")
    if "fields" not in lease and "types" in lease:
        return {None: "0.1.0", "0.1.0": "0.2.0", "0": "0.2.0"}.get(version, version)
    return version
