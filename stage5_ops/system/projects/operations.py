"""The operations on projects. Internal."""

from collections.abc import Mapping
from typing import Any

from typing_extensions import TypedDict

from common.domain.errors import InvalidProject
from common.domain.notify_headers import hide_headers, restore_headers
from common.domain.notify_urls import hide_urls
from common.domain.phrases import phrase
from common.domain.responses import ChangeResult
from common.domain.rights import Role
from common.domain.stage5.projects import DEFAULT_PROJECT
from common.domain.stage5.scope import in_scope
from common.domain.status import Answer
from common.domain.tracing import caller
from common.domain.versions import PROJECTS
from common.service.codecs import CHANGED
from common.service.operations import From, Operations, changes, reads
from stage5_ops.automation.projects.checks import check_change, receiver_warnings
from stage5_ops.automation.projects.model import ProjectSettings, check_id
from stage5_ops.automation.projects.store import ProjectStore, StoredProject

PATH = "/api/v1/projects"
ONE = f"{PATH}/{{projectId}}"


class ProjectShown(TypedDict):
    """A project. A quota of null means no limit. `source` is set if `dts apply` manages the project."""

    projectId: str
    notify: Any
    maxRunning: int | None
    maxWaiting: int | None
    source: str | None
    warnings: list[str]


class StoreProjects(Operations):
    """The operations on projects."""

    @reads(Role.VIEWER, f"GET {PATH}", project=From.SCOPE, fresh=1.0)
    def projects(self) -> list[ProjectShown]:
        """List the caller's projects: `default` first, and the others sorted by id."""
        found = {DEFAULT_PROJECT: StoredProject(DEFAULT_PROJECT)} | ProjectStore(self._store).all()
        return [self._project_document(project) for project in found.values() if in_scope(project.id)]

    @reads(Role.VIEWER, f"GET {ONE}", project=From.SCOPE)
    def project(self, project_id: str) -> ProjectShown | None:
        """Get a project with its receiver and its quotas."""
        found = ProjectStore(self._store).get(project_id)
        return self._project_document(found) if found.exists and in_scope(project_id) else None

    @changes("project.add", Role.ADMIN, f"POST {PATH}", project=From.SERVER, result=CHANGED)
    def add_project(self, project_id: str, fields: Mapping[str, Any], by: str) -> ChangeResult:
        """Add a project.

        Returns OK, SAME, or CONFLICT if it exists with other settings.
        """
        check_id(project_id)
        projects, new = ProjectStore(self._store), StoredProject(project_id)
        settings = _with_changes(new, fields)
        if (old := projects.get(project_id)).exists:
            return self._project_result(Answer.SAME if old.settings == settings else Answer.CONFLICT, project_id)
        check_change(new, settings)
        self._store.require([PROJECTS], InvalidProject)
        return self._project_result(projects.put(new, settings), project_id)

    @changes("project.set", Role.ADMIN, f"PATCH {ONE}", project=From.SCOPE, result=CHANGED)
    def set_project(self, project_id: str, fields: Mapping[str, Any], by: str) -> ChangeResult:
        """Change the given settings of a project; null resets one. Only admins of the server change quotas.

        Returns OK, SAME or NOT_FOUND.
        """
        projects, answer, rights = ProjectStore(self._store), Answer.CONFLICT, caller.get().rights
        while answer is Answer.CONFLICT:
            old = projects.get(project_id)
            if not old.exists or (rights and not rights.allows(Role.VIEWER, project_id)):
                return ChangeResult(Answer.NOT_FOUND, None)
            if not projects.all():
                english = "default is the only project; use the server's settings DTS_NOTIFY_URL and DTS_PENDING_BOUND"
                raise InvalidProject(phrase("manage.only-default", english))
            settings = _with_changes(old, fields)
            check_change(old, settings)
            answer = projects.put(old, settings)
        return self._project_result(answer, project_id)

    @changes("project.remove", Role.ADMIN, f"DELETE {ONE}", project=From.SERVER, result=CHANGED)
    def remove_project(self, project_id: str, by: str) -> ChangeResult:
        """Remove a project."""
        projects = ProjectStore(self._store)
        old = projects.get(project_id)
        if project_id == DEFAULT_PROJECT:
            raise InvalidProject("the project default can't be removed, because it owns what no other project owns")
        return ChangeResult(projects.put(old, None) if old.exists else Answer.NOT_FOUND, None)

    def _project_result(self, answer: Answer, project_id: str) -> ChangeResult:
        return ChangeResult(answer, dict(self._project_document(ProjectStore(self._store).get(project_id))))

    def _project_document(self, project: StoredProject) -> ProjectShown:
        settings, rights = project.settings, caller.get().rights
        shown = hide_headers(settings.document())
        if rights and not rights.allows(Role.OPERATOR, project.id):
            shown = hide_urls(shown)
        return {
            "projectId": project.id,
            "notify": shown.get("notify"),
            "maxRunning": settings.max_running,
            "maxWaiting": project.max_waiting,
            "source": project.source or None,
            "warnings": receiver_warnings(self._store, project),
        }


OPERATIONS = [StoreProjects]


def _with_changes(old: StoredProject, fields: Mapping[str, Any]) -> ProjectSettings:
    before = old.settings.document()
    wanted = ProjectSettings.of({**before, **fields})
    if wanted.project_id not in (None, old.id):
        raise InvalidProject("projectId: the id of a project can't be changed; leave this field out")
    try:
        return ProjectSettings.of(restore_headers(wanted.document(), before))
    except ValueError as error:
        raise InvalidProject(str(error)) from None
