"""Internal. The one check: every call of a runner, or of somebody with a project, passes ConfinedService.

The declaration of the operation says where its project comes from; see common.service.operations.From.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import partial
from typing import Any

from common.domain.rights import EVERYWHERE, Rights, Role
from common.domain.stage5.scope import callers_project
from common.domain.tracing import called_by, caller
from common.service.operations import From, Operation
from common.service.tasks import ServiceProxy, TaskService
from stage5_ops.base import project_refusals as refusals
from stage5_ops.system.confinement.operations import Owner, StoreOwners

NOTHING = "-"
"""An id that nothing can have. It replaces each foreign id, so that the operation answers as for a missing thing."""
_BY_ID = (From.TASK, From.WORKFLOW, From.NAME, From.AGENT)


class ConfinedService(ServiceProxy):
    """The service for one request. `chosen` is the project that the request has asked for, if any."""

    def __init__(self, service: TaskService, rights: Rights, chosen: str = "") -> None:
        self._service, self._rights, self._chosen = service, rights, chosen
        self._known: dict[tuple[From, str], Owner] = {}
        """The owners that were found, so that a stream does not ask again for each part."""

    def _method(self, operation: Operation) -> Callable[..., Any]:
        return partial(self._call, operation)

    def _call(self, operation: Operation, /, *given: Any, **named: Any) -> Any:
        rights, role, source = self._rights, operation.role, operation.project
        arguments = dict(zip(operation.signature.parameters, operation.values(given, named), strict=True))
        if role is None or (source is From.SERVER and not rights.allows(role, EVERYWHERE)):
            raise refusals.only_for_server(role or Role.ADMIN)
        scope = rights.projects(role)
        touched: Collection[str] = [EVERYWHERE]
        if source in _BY_ID:
            touched = self._hide_foreign(source, role, arguments)
        elif source is From.NEW_NAME:
            touched = self._check_names(role, next(iter(arguments.values())))
        elif source in (From.SCOPE, From.WORK):
            scope = self._narrowed(role, _named_projects(arguments) if source is From.WORK else ())
            touched = scope or touched
        admin = all(rights.allows(Role.ADMIN, project) for project in touched or [EVERYWHERE])
        if "admin" in arguments:
            arguments["admin"] = arguments["admin"] and admin
        who = caller.get()
        with called_by(replace(who, admin=who.trusted and admin, rights=rights, scope=scope)):
            return getattr(self._service, operation.name)(*arguments.values())

    def _hide_foreign(self, source: From, role: Role, arguments: dict[str, Any]) -> set[str]:
        """Replace the foreign ids among the arguments. Returns the projects of the other ids."""
        first, *others = arguments
        touched = set[str]()
        for name in (first, *(name for name in others if name.endswith("_ids"))):
            single = isinstance(arguments[name], str)
            ids = [arguments[name]] if single else list(arguments[name])
            for at, owner in enumerate(self._owners(source, ids)):
                if self._rights.allows(role, owner.project):
                    touched.add(owner.project)
                elif any(self._rights.allows(Role.VIEWER, project) for project in (owner.project, *owner.guests)):
                    raise refusals.lacks_role(role, owner.project)
                else:
                    ids[at] = NOTHING
            arguments[name] = ids[0] if single else ids
        return touched

    def _check_names(self, role: Role, given: str | Sequence[tuple[str, object]]) -> list[str]:
        """Refuse unless the caller may store things with these names. Returns their projects."""
        names = [given] if isinstance(given, str) else [name for name, _ in given]
        projects = [owner.project for owner in self._owners(From.NAME, names)]
        for name, project in zip(names, projects, strict=True):
            if not self._rights.allows(role, project):
                raise refusals.foreign_name(name, project, role, self._rights)
        return projects

    def _narrowed(self, role: Role, named: Collection[str]) -> frozenset[str] | None:
        """Return the scope of a call. `named` has the project of each new task or workflow, or "" if it names none."""
        scope = frozenset([self._chosen]) if self._chosen else self._rights.projects(role)
        if named and scope != frozenset():
            with called_by(replace(caller.get(), scope=scope)):
                scope = frozenset(project or callers_project() for project in named)
            if len(scope) > 1:
                raise refusals.mixed_projects()
        for project in scope or [EVERYWHERE]:
            if not self._rights.allows(role, project):
                raise refusals.lacks_role(role, project)
        return scope

    def _owners(self, source: From, ids: Sequence[str]) -> list[Owner]:
        unknown = [one for one in dict.fromkeys(ids) if (source, one) not in self._known]
        found = StoreOwners.on(self._service).owners(source, unknown) if unknown else []
        # A missing run is not remembered, because this request may create it.
        self._known |= {(source, one): owner for one, owner in zip(unknown, found, strict=True) if owner.project}
        return [self._known.get((source, one), Owner()) for one in ids]


def _named_projects(arguments: dict[str, Any]) -> set[str]:
    work = arguments["submissions"] if "submissions" in arguments else [arguments["workflow"]]
    return {vars(part).get("project") or "" for part in work}
