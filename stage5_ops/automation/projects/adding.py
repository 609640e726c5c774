"""Adds a project, for `dts project add` and `dts apply`."""

from collections.abc import Sequence

from common.domain.errors import InvalidProject
from common.domain.status import Answer
from common.features.upgrades.store import only_checking
from common.features.upgrades.versions import PROJECTS
from common.store.tasks import TaskStore
from stage5_ops.agents.ownership.store import Machines
from stage5_ops.automation.projects.adoption import Adoption, AdoptionReport
from stage5_ops.automation.projects.checks import check_change
from stage5_ops.automation.projects.model import ProjectSettings, check_id
from stage5_ops.automation.projects.store import ProjectStore, StoredProject
from stage5_ops.history.bundles.ownership import adopt_bundles


def preview(
    store: TaskStore, project: str, settings: ProjectSettings, agents: Sequence[str] = (), borrow: Sequence[str] = ()
) -> AdoptionReport:
    """Return what `add` would do. Raises InvalidProject, NeedsAdmin and Unavailable."""
    check_id(project)
    check_change(store, StoredProject(project), settings)
    with only_checking():
        store.require([PROJECTS], InvalidProject)
    return Adoption(store, project, agents, borrow).report(settings.max_waiting)


def add(
    store: TaskStore, project: str, settings: ProjectSettings, agents: Sequence[str] = (), borrow: Sequence[str] = ()
) -> tuple[Answer, AdoptionReport]:
    """Add a project. Returns OK, CONFLICT if it exists, or FENCED with obstacles. Raises the errors of `preview`.

    The caller gives it the machines `agents` afterwards, and lends it those in `borrow`.
    """
    began, report = store.now(), preview(store, project, settings, agents, borrow)
    if report["obstacles"]:
        return Answer.FENCED, report
    store.require([PROJECTS], InvalidProject)
    if not ProjectStore(store).get(project).exists:
        # The removal of an earlier project with this id may have been interrupted.
        Machines(store).forget_project(project)
    adopt_bundles(store, project)
    answer = ProjectStore(store).put(StoredProject(project), settings, began)
    if answer is Answer.FENCED:
        report["obstacles"].append("one of its jobs or schedules has just started a run. Try again after its end")
    return answer, report
