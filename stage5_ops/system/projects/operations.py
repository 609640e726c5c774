"""The operations on projects."""

from collections.abc import Mapping, Sequence
from typing import Any, TypedDict

from common.domain.errors import InvalidProject, Rejected
from common.domain.responses import ChangeResult
from common.domain.rights import Role
from common.domain.status import Answer, Status
from common.domain.tracing import caller
from common.features.audit.entry import Detail
from common.features.audit.recording import Audited, audit_entry
from common.features.notifications.headers import hide_headers, restore_headers
from common.features.notifications.urls import hide_urls
from common.features.operations.codecs import CHANGED
from common.features.operations.declarations import From, Operations, changes, reads
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.scope import in_scope
from common.text.phrases import phrase
from stage5_ops.access.members import forget_project
from stage5_ops.agents.ownership.operations import MACHINE_CHANGED, Changed, audited_change, change_ownership
from stage5_ops.agents.ownership.store import Machines
from stage5_ops.automation.projects.adding import add, preview
from stage5_ops.automation.projects.adoption import Adoption, AdoptionReport
from stage5_ops.automation.projects.checks import check_change, check_shared, receiver_warnings
from stage5_ops.automation.projects.contents import why_not_empty
from stage5_ops.automation.projects.model import ProjectSettings
from stage5_ops.automation.projects.store import ProjectStore, StoredProject
from stage5_ops.automation.webhooks.store import HookStore

PATH = "/api/v1/projects"
ONE = f"{PATH}/{{projectId}}"
# Only the names, because the URL of a receiver can be a secret.
_CHANGED = Audited("project.set", details=lambda call: {Detail.SETTINGS: list(call["fields"])})


class ProjectShown(TypedDict):
    """A project. A quota of null means no limit."""

    projectId: str
    notify: Any
    maxRunning: int | None
    maxWaiting: int | None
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
    def add_project(  # noqa: PLR0917
        self,
        project_id: str,
        fields: Mapping[str, Any],
        by: str,
        agents: Sequence[str] = (),
        dry_run: bool = False,
        borrow: Sequence[str] = (),
    ) -> ChangeResult:
        """Add a project. It adopts the definitions with its prefix, gets the machines `agents`, and borrows others.

        Returns OK; SAME, also for a dry run; FENCED if there are obstacles; CONFLICT if it exists with other settings.
        The document is an AdoptionReport.
        """
        old, settings = ProjectStore(self._store).get(project_id), _with_changes(StoredProject(project_id), fields)
        answer, report = Answer.SAME, AdoptionReport(adopted=[], obstacles=[], notes=[])
        if old.exists and (old.settings.document() != settings.document() or project_id == DEFAULT_PROJECT):
            answer = Answer.CONFLICT
        elif old.exists:
            owned = Machines(self._store).owned_by(project_id)
            report["obstacles"] = [
                f"the project exists already, and does not own {agent}; `dts agent give` changes a machine's owner"
                for agent in agents
                if agent not in owned
            ] + [
                f"the project exists already, and has not borrowed {agent}; `dts agent share` offers it"
                for agent in borrow
                if not self._store.ownerships()[agent].serves(project_id)
            ]
        elif dry_run:
            report = preview(self._store, project_id, settings, agents, borrow)
        else:
            answer, report = add(self._store, project_id, settings, agents, borrow)
        if answer is Answer.OK:
            self._take_machines(project_id, agents, by, report)
            self._borrow_machines(project_id, borrow, by, report)
        return ChangeResult(Answer.FENCED if report["obstacles"] else answer, dict(report))

    @changes(_CHANGED, Role.ADMIN, f"PATCH {ONE}", project=From.SCOPE, result=CHANGED)
    def set_project(self, project_id: str, fields: Mapping[str, Any], by: str) -> ChangeResult:
        """Change the given settings of a project; null resets one. Only admins of the server change quotas.

        Returns OK, SAME or NOT_FOUND.
        """
        projects, answer, rights = ProjectStore(self._store), Answer.CONFLICT, caller.get().rights
        while answer is Answer.CONFLICT:
            old = projects.get(project_id)
            if not old.exists or (rights and not rights.allows(Role.VIEWER, project_id)):
                return ChangeResult(Answer.NOT_FOUND, None)
            check_shared(self._store)
            settings = _with_changes(old, fields)
            check_change(self._store, old, settings)
            answer = projects.put(old, settings)
        return ChangeResult(answer, dict(self._project_document(projects.get(project_id))))

    @changes("project.remove", Role.ADMIN, f"DELETE {ONE}", project=From.SERVER, result=CHANGED)
    def remove_project(self, project_id: str, by: str) -> ChangeResult:
        """Remove an empty project, and revoke the tokens that have no other one.

        Returns NOT_FOUND, OK with `revokedTokens`, or FENCED with `obstacles`.
        """
        store, old = self._store, ProjectStore(self._store).get(project_id)
        if project_id == DEFAULT_PROJECT:
            raise InvalidProject("the project default can't be removed, because it owns what no other project owns")
        if not old.exists:
            return ChangeResult(Answer.NOT_FOUND, None)
        obstacles = list(why_not_empty(store, project_id))
        if not obstacles:
            # First, so that an interrupted removal leaves nothing for the next owner of these names.
            HookStore(store).forget_project(project_id)
        if obstacles or not ProjectStore(store).put(old, None).done:
            return ChangeResult(
                Answer.FENCED, {"obstacles": obstacles or ["it was used or changed just now. Try again"]}
            )
        Machines(store).forget_project(project_id)
        return ChangeResult(Answer.OK, {"revokedTokens": forget_project(store, project_id, by)})

    @changes(
        audited_change("agent.give"),
        Role.ADMIN,
        "POST /api/v1/agents/{agent}/give",
        project=From.SERVER,
        result=MACHINE_CHANGED,
    )
    def give_agent(self, agent: str, project: str, by: str) -> Changed:
        """Give a joined machine without tasks to another project. Its loans end. Only for admins of the server."""
        exists = ProjectStore(self._store).get(project).exists
        warnings = Adoption(self._store, project, [agent]).gift_warnings() if exists else []
        changed = change_ownership(self._store, agent, "give", project, by)
        return changed._replace(warnings=warnings) if changed.answer is Answer.OK else changed

    def _take_machines(self, project_id: str, agents: Sequence[str], by: str, report: AdoptionReport) -> None:
        for agent in sorted(set(agents)):
            try:
                Machines(self._store).give(agent, project_id, by)
            except Rejected as error:
                # It has got a task since the check.
                report["adopted"].remove(f"machine {agent}")
                report["notes"].append(f"{agent} was not transferred; use `dts agent give` for it. {error}")
            else:
                if self._recorder:
                    self._recorder.record([audit_entry("agent.give", [agent, project_id], by)])

    def _borrow_machines(self, project_id: str, agents: Sequence[str], by: str, report: AdoptionReport) -> None:
        for agent in sorted(set(agents)):
            refusal = change_ownership(self._store, agent, "offer", project_id, by).refusal
            if not change_ownership(self._store, agent, "accept", project_id, by).answer.done:
                report["notes"].append(f"{agent} was not lent; use `dts agent share` for it. {refusal}")
            elif self._recorder:
                self._recorder.record(
                    [audit_entry(verb, [agent, project_id], by) for verb in ("agent.share", "agent.accept")]
                )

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
            "warnings": [*receiver_warnings(self._store, project), *self._quota_warnings(project)],
        }

    def _quota_warnings(self, project: StoredProject) -> list[str]:
        most = project.max_waiting
        if not most or self._store.counts([project.id])[Status.PENDING] < most:
            return []
        english = (
            "its waiting tasks have reached the quota (maxWaiting: {}), so new runs are refused. "
            "Cancel some, or ask an admin of the server to raise it"
        )
        return [phrase("team.at-quota", english, most)]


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
