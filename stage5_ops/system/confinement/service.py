"""Internal. The one check: every call of a runner, or of somebody with a project, passes ConfinedService.

The declaration of the operation says where its project comes from; see common.features.operations.declarations.From.
"""

from collections.abc import Callable, Collection, Sequence
from dataclasses import replace
from functools import cache, cached_property, partial
from typing import Any

from common.domain.rights import EVERYWHERE, Rights, Role
from common.domain.tracing import called_by, caller
from common.features.operations.declarations import From, Operation
from common.features.stage5.teams.projects import project_of_name
from common.features.stage5.teams.scope import callers_project
from common.service.tasks import ServiceProxy, TaskService
from common.text.name_patterns import matches
from stage5_ops.base import project_refusals as refusals
from stage5_ops.history.runs.operations import StoreRuns
from stage5_ops.system.confinement.operations import Owner, StoreOwners
from stage5_ops.system.runners.service import RunnerService

NOTHING = "-"
"""An id that nothing can have. It replaces each foreign id, so that the operation answers as for a missing thing."""
_BY_ID = (From.TASK, From.WORKFLOW, From.NAME, From.AGENT)
_STARTS = ("run_job", "run_schedule", "backfill_schedule")
"""The operations by id that start new work, which must be in the chosen project."""


class ConfinedService(ServiceProxy):
    """The service for one request of the token or person `name`. `chosen` is the project that the request names."""

    def __init__(self, service: TaskService, rights: Rights, chosen: str = "", name: str = "") -> None:
        self._service, self._rights, self._chosen, self._name = service, rights, chosen, name
        self._runner_scope, self._patterns = _lists_of_runner(rights, chosen)
        # What was looked up is kept, so that a stream does not ask again for each part.
        self._known: dict[tuple[From, str], Owner] = {}
        self._runs = cache(self._is_runner_of)

    def _method(self, operation: Operation) -> Callable[..., Any]:
        return partial(self._call, operation)

    def _call(self, operation: Operation, /, *given: Any, **named: Any) -> Any:
        rights, role, source = self._rights, operation.role, operation.project
        arguments = dict(zip(operation.signature.parameters, operation.values(given, named), strict=True))
        if role is None:
            raise refusals.only_for_server(Role.ADMIN)
        scope, for_runners = rights.projects(role), RunnerService.offers(operation)
        has_role = rights.allows(role, self._chosen) if self._chosen else scope != frozenset()
        touched: Collection[str] = ()
        as_runner = False
        if source in _BY_ID:
            touched = self._hide_foreign(source, role, arguments, for_runners=for_runners)
            self._check_start(operation, next(iter(arguments.values())))
            if as_runner := not all(rights.allows(role, project) for project in touched):
                scope = frozenset(touched) if rights.limited else None
        elif for_runners and self._patterns and not has_role:
            as_runner, scope = True, self._runner_scope
            arguments |= {"patterns": self._patterns} if "patterns" in arguments else {}
        elif source is From.NEW_NAME:
            touched = self._check_names(role, next(iter(arguments.values())))
        elif source in (From.SCOPE, From.WORK):
            scope = self._narrowed(role, _named_projects(arguments) if source is From.WORK else ())
            touched = scope or ()
        elif not (has_role if source is From.NOWHERE else rights.allows(role, EVERYWHERE)):
            raise refusals.only_for_server(role)
        return self._send(
            getattr(self._runner if as_runner else self._service, operation.name), arguments, scope, touched
        )

    def _send(
        self,
        method: Callable[..., Any],
        arguments: dict[str, Any],
        scope: frozenset[str] | None,
        touched: Collection[str],
    ) -> Any:
        """Make a call that has passed. The caller counts as an admin only if it is one in all `touched` projects."""
        rights = self._rights
        admin = all(rights.allows(Role.ADMIN, project) for project in touched or [EVERYWHERE])
        if "admin" in arguments:
            arguments["admin"] = arguments["admin"] and admin
        who = caller.get()
        with called_by(replace(who, admin=who.trusted and admin, rights=rights, scope=scope)):
            return method(*arguments.values())

    @cached_property
    def _runner(self) -> RunnerService:
        return RunnerService(self._service, self._name, self._patterns, self._runs)

    def _is_runner_of(self, source: From, thing: str) -> bool:
        """Return whether a runner's grant covers this job, or this task or workflow."""
        if not any(grant.jobs for grant in self._rights.grants):
            return False
        places = (EVERYWHERE, self._owners(source, [thing])[0].project)
        patterns = [job for grant in self._rights.grants if grant.project in places for job in grant.jobs]
        if not patterns or source is From.NAME:
            return matches(patterns, thing)
        jobs = StoreRuns.on(self._service).jobs_of_run("task" if source is From.TASK else "workflow", thing)
        return any(matches(patterns, job) for job in jobs)

    def _hide_foreign(self, source: From, role: Role, arguments: dict[str, Any], *, for_runners: bool) -> set[str]:
        """Replace the foreign ids among the arguments. Returns the projects of the other ids."""
        first, *others = arguments
        touched = set[str]()
        for name in (first, *(name for name in others if name.endswith("_ids"))):
            single = isinstance(arguments[name], str)
            ids = [arguments[name]] if single else list(arguments[name])
            for at, owner in enumerate(self._owners(source, ids)):
                if self._rights.allows(role, owner.project) or (for_runners and self._runs(source, ids[at])):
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
            self._check_choice(role, name)
        return projects

    def _check_start(self, operation: Operation, name: str) -> None:
        if operation.name in _STARTS and name != NOTHING:
            self._check_choice(Role.RUNNER, name)

    def _check_choice(self, role: Role, name: str) -> None:
        if self._chosen and (owner := project_of_name(name, self._projects)) != self._chosen:
            # This refuses a choice that is unknown or foreign.
            self._narrowed(role, ())
            raise refusals.not_chosen(name, owner, self._chosen)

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
        if self._chosen and self._chosen not in self._projects:
            raise refusals.unknown_project(self._chosen)
        return scope

    @cached_property
    def _projects(self) -> list[str]:
        return StoreOwners.on(self._service).project_ids()

    def _owners(self, source: From, ids: Sequence[str]) -> list[Owner]:
        if not self._rights.limited:
            return [Owner()] * len(ids)
        unknown = [one for one in dict.fromkeys(ids) if (source, one) not in self._known]
        found = StoreOwners.on(self._service).owners(source, unknown) if unknown else []
        # A missing run is not remembered, because this request may create it.
        self._known |= {(source, one): owner for one, owner in zip(unknown, found, strict=True) if owner.project}
        return [self._known.get((source, one), Owner()) for one in ids]


def _named_projects(arguments: dict[str, Any]) -> set[str]:
    work = arguments["submissions"] if "submissions" in arguments else [arguments["workflow"]]
    return {vars(part).get("project") or "" for part in work}


def _lists_of_runner(rights: Rights, chosen: str) -> tuple[frozenset[str] | None, list[str]]:
    """Return the projects and the job patterns for the lists of a runner."""
    grants = sorted(grant for grant in rights.grants if grant.jobs)
    if chosen or not grants:
        patterns = [job for grant in grants if grant.project in (EVERYWHERE, chosen) for job in grant.jobs]
        return frozenset([chosen]), patterns
    # Patterns must not reach into a project that has other ones. The runner sees that project by choosing it.
    alike = Rights(tuple(grant for grant in grants if grant.jobs == grants[0].jobs))
    return alike.projects(Role.RUNNER), list(grants[0].jobs)
