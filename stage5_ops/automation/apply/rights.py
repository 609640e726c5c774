"""What the caller of an apply may do in each project. One apply can have objects of several projects."""

from common.domain.errors import Rejected
from common.domain.rights import EVERYWHERE, Role
from common.domain.tracing import caller
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.scope import in_scope, is_admin_of
from common.store.tasks import TaskStore
from stage5_ops.automation.apply.kinds import Caller, Step, Stored
from stage5_ops.base.project_refusals import foreign_name, lacks_role


class ApplyRights:
    """The rights in one call of an operation, and in its thread. `admin` counts for a caller without projects."""

    def __init__(self, store: TaskStore, by: str = "", *, admin: bool = False) -> None:
        self._names, self._rights, self._admin = Names(store), caller.get().rights, admin
        self._callers = {is_admin: Caller(store, by, is_admin) for is_admin in (False, True)}

    def project(self, kind: str, name: str) -> str:
        """Return the project of an object."""
        return name if kind == "project" else self._names.project(name)

    def may_read(self, kind: str, name: str) -> bool:
        """Return whether the inventory has an object."""
        project = self.project(kind, name)
        return in_scope(project) or (kind, project) == ("calendar", DEFAULT_PROJECT)

    def described(self, stored: Stored) -> Stored:
        """Return an object of the inventory with what the plan must know about its project."""
        project = self.project(stored["kind"], stored["id"])
        found = stored.copy()
        if project != DEFAULT_PROJECT:
            found["project"] = project
        if not in_scope(project):
            found["foreign"] = True
            found["source"] = ""
        if self._rights and not is_admin_of(project):
            # Otherwise the plan for the admin of another project would store it again, to make it trusted.
            found["trustedByOthers"] = found.pop("trusted", False)
        return found

    def caller_for(self, step: Step) -> Caller:
        """Return who makes this change. Raises Rejected unless the caller may write in its project."""
        project = self.project(step["kind"], step["id"])
        rights = self._rights
        if rights is None:
            return self._callers[self._admin]
        if in_scope(project):
            return self._callers[is_admin_of(project)]
        if rights.allows(Role.OPERATOR, project):
            raise Rejected(
                f"it belongs to the project {project}, but you have chosen another one. "
                "Give it that project's prefix, or leave out --project and DTS_PROJECT"
            )
        if step["kind"] == "project":
            raise lacks_role(Role.ADMIN, EVERYWHERE)
        raise foreign_name(step["id"], project, Role.OPERATOR, rights)


def lock_name() -> str:
    """Return which lock the caller uses. Callers with the same projects share one; that of the whole server is ''."""
    who = caller.get()
    writable = who.rights.projects(Role.OPERATOR) if who.rights else None
    # Reading the lock needs only the role viewer, which can have a wider scope.
    return ".".join(sorted([*filter(in_scope, writable or ())] or who.scope or ()))
