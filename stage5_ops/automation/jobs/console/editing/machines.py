"""The machines that the form offers, and the steps of a job that none of them can run."""

from collections.abc import Iterator
from contextlib import suppress
from dataclasses import dataclass, field

from common.domain.errors import DtsError
from common.domain.task import TaskSpec
from common.domain.task_limits import CALL
from common.features.admission.mistake import Advice
from common.features.queries.documents import BUILT_IN
from common.features.queries.overview import AGENT_LABEL
from common.features.upgrades.versions import HTTP
from common.features.workflows.function_names import tasks_by_path
from stage5_ops.agents.enrollment.operations import Enrollment
from stage5_ops.automation.jobs.inputs import listed
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.parameter_uses import Placeholder
from stage5_ops.console.catalogue import Catalogue
from stage5_ops.console.page_request import PageRequest


@dataclass(frozen=True, slots=True)
class Machines:
    """The labels of each machine by its name, and the types of tasks that at least one machine runs."""

    labels: dict[str, dict[str, str]] = field(default_factory=dict)
    types: set[str] = field(default_factory=lambda: {*BUILT_IN, CALL})
    knows_http: dict[str, bool] = field(default_factory=dict)
    """Only for the machines that are connected."""


def known_machines(visit: PageRequest) -> Machines:
    """Return the machines that the user sees, also those that are off; none if the server does not answer."""
    machines = Machines()
    with suppress(DtsError):
        for agent in visit.overview()["agents"]:
            machines.labels[agent["agent"]] = dict(agent["labels"] or {})
            machines.types.update(agent["types"] or ())
            if agent["state"] != "gone":
                machines.knows_http[agent["agent"]] = HTTP not in agent["lacks"]
        # The overview has no labels for a machine that is off.
        for joined in Enrollment.on(visit.context.service).list_joined_agents():
            machines.labels.setdefault(joined["agent"], {}).update(joined["labels"] or {})
    return machines


def unplaceable_steps(visit: PageRequest, job: Job) -> Iterator[Advice]:
    """Yield the types and labels that no machine has. They are valid, because such a machine may join later."""
    machines = known_machines(visit)
    offered = [labels | {AGENT_LABEL: name} for name, labels in machines.labels.items()]
    for path, task in tasks_by_path(job.task, job.workflow).items():
        if task.type not in machines.types:
            why = visit.words("editor.unknown-type", type=task.type, types=", ".join(sorted(machines.types)))
            yield Advice((*path, "type"), "", why)
        if why := no_http_warning(machines, task, visit.words):
            yield Advice((*path, "http"), "", why)
        wanted = _fixed_labels(task)
        if offered and not any(wanted.items() <= labels.items() for labels in offered):
            why = visit.words("editor.unknown-labels", labels=", ".join(map("=".join, wanted.items())))
            yield Advice((*path, "labels"), "", why)


def no_http_warning(machines: Machines, task: TaskSpec, words: Catalogue) -> str:
    """Return a warning if a task with `http` would wait because its agents can't call URLs, or ''."""
    each = getattr(task, "on_each", False)
    wanted = _fixed_labels(task).items()
    fitting = [name for name in machines.knows_http if wanted <= (machines.labels[name] | {AGENT_LABEL: name}).items()]
    if isinstance(each, list):
        fitting = [name for name in fitting if name in each]
    unable = [name for name in fitting if not machines.knows_http[name]]
    if task.http and unable and (each or unable == fitting):
        return words("editor.no-http", machines=listed(unable))
    return ""


def _fixed_labels(task: TaskSpec) -> dict[str, str]:
    return {name: value for name, value in task.labels.items() if not isinstance(value, Placeholder)}
