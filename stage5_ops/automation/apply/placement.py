"""Warns about the changes of an apply after which no agent can run a job or a schedule."""

from collections.abc import Callable, Collection, Iterator
from typing import Any

from common.domain.task import Submission, TaskSpec
from common.features.stage5.teams.advice import no_machine
from common.features.stage5.teams.projects import project_of_name
from common.features.stage5.teams.scope import is_admin_of
from common.features.stage5.trust import trust_of
from stage5_ops.automation.apply.plan import Plan
from stage5_ops.automation.jobs.parameter_uses import placeholders_of
from stage5_ops.automation.projects.contents import some_of


def placement_warnings(plan: Plan, projects: Collection[str], check: Callable[[TaskSpec], str | None]) -> list[str]:
    """Return one warning for each reason, with the definitions that it is about. `check` is that of a submission."""
    names_by_reason: dict[str, dict[str, None]] = {}
    for name, task in _tasks_after(plan, projects):
        # A team may define its jobs before it connects its first agent, as the project `default` may.
        if (why := check(task)) and why != no_machine(task.project):
            names_by_reason.setdefault(why, {})[name] = None
    return [f"{some_of(list(names))}: after this apply, a run {why}" for why, names in names_by_reason.items()]


def _tasks_after(plan: Plan, projects: Collection[str]) -> Iterator[tuple[str, Submission]]:
    """Yield the tasks of the new and changed definitions, with the trust that their runs will have."""
    for change in plan.changes:
        if not change.definition:
            continue
        project = project_of_name(change.definition.id, projects)
        trust = trust_of(by_admin=change.stays_trusted or is_admin_of(project))
        for task in change.definition.tasks().values():
            # A step that names a job has no command: it runs with the definition and the trust of that job.
            if task.content or task.http:
                fields = _known_fields(task) | {"project": project}
                yield change.definition.name, Submission.trusted(fields).with_trust(trust)


def _known_fields(task: TaskSpec) -> dict[str, Any]:
    """Return its fields, without the labels that only a run's parameters decide."""
    labels = {name: value for name, value in task.labels.items() if ("labels", name) not in placeholders_of(task)}
    return vars(task) | {"labels": labels}
