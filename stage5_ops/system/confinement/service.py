"""The one check: every call of a runner, or of somebody with a project, passes ConfinedService.

The declaration of the operation says where its project comes from; see common.features.operations.declarations.From.

A thing is *foreign* if the caller may not even see it. A *runner* is a caller whose grant covers only the jobs that
match its *patterns*. `Rights.projects(role)` returns the projects in which the caller has a role, or None if it has the
role on the whole server.
"""

from collections.abc import Callable, Collection, Iterable, Sequence
from dataclasses import replace
from functools import cache, cached_property, partial
from typing import Any, Literal, NamedTuple

from common.domain.rights import EVERYWHERE, Grant, Rights, Role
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
_STARTS = ("run_job", "run_schedule", "backfill_schedule", "backfill_job")
"""The operations by id that start new work, which must be in the chosen project."""


class _Permit(NamedTuple):
    """How a call that has passed the check is carried out."""

    scope: frozenset[str] | None
    """The projects that the operation may read or change. None stands for the whole server."""
    touched: Collection[str] = ()
    """The projects of the things that the call names."""
    as_runner: bool = False
    """Whether only a runner's grant allows the call, so that it goes through the RunnerService."""


class ConfinedService(ServiceProxy):
    """The service for one request of the token or person `name`. `chosen` is the project that the request names."""

    def __init__(self, service: TaskService, rights: Rights, chosen: str = "", name: str = "") -> None:
        self._service = service
        self._rights = rights
        self._chosen = chosen
        self._name = name
        self._runner_scope, self._patterns = _lists_of_runner(rights, chosen)
        # What was looked up is kept, so that a stream does not ask again for each part.
        self._known: dict[tuple[From, str], Owner] = {}
        self._runner_owns = cache(self._is_runner_of)

    def _method(self, operation: Operation) -> Callable[..., Any]:
        return partial(self._call, operation)

    def _call(self, operation: Operation, /, *given: Any, **named: Any) -> Any:
        arguments = dict(zip(operation.signature.parameters, operation.values(given, named), strict=True))
        permit = self._authorize(operation, arguments)
        return self._send(operation, arguments, permit)

    def _authorize(self, operation: Operation, arguments: dict[str, Any]) -> _Permit:
        """Refuse a call, or return how to carry it out. It changes `arguments`, to hide what the caller may not see."""
        role = operation.role
        source = operation.project
        # An operation that declares no role is refused to every confined caller.
        if role is None:
            raise refusals.only_for_server(Role.ADMIN)
        if source in _BY_ID:
            return self._authorize_ids(operation, role, arguments)
        is_only_runner = self._patterns and not self._has_role(role)
        if is_only_runner and RunnerService.offers(operation):
            if "patterns" in arguments:
                arguments["patterns"] = self._patterns
            return _Permit(self._runner_scope, as_runner=True)
        if source is From.NEW_NAME:
            projects = self._check_names(role, _first_argument(arguments))
            return _Permit(self._rights.projects(role), touched=projects)
        if source in (From.SCOPE, From.WORK):
            named_projects = _named_projects(arguments) if source is From.WORK else ()
            scope = self._checked_scope(role, named_projects)
            return _Permit(scope, touched=scope or ())
        return self._authorize_without_project(role, source)

    def _authorize_ids(self, operation: Operation, role: Role, arguments: dict[str, Any]) -> _Permit:
        """Authorize an operation on existing things, which its arguments name."""
        rights = self._rights
        touched = self._hide_foreign(operation, role, arguments)
        self._check_start(operation, _first_argument(arguments))
        if all(rights.allows(role, project) for project in touched):
            return _Permit(rights.projects(role), touched)
        # At least one id has passed only because of a runner's grant.
        scope = frozenset(touched) if rights.limited else None
        return _Permit(scope, touched, as_runner=True)

    def _authorize_without_project(self, role: Role, source: From) -> _Permit:
        """Authorize an operation of From.NOWHERE or From.SERVER. The second needs the role on the whole server."""
        if source is From.NOWHERE:
            allowed = self._has_role(role)
        else:
            allowed = self._rights.allows(role, EVERYWHERE)
        if not allowed:
            raise refusals.only_for_server(role)
        return _Permit(self._rights.projects(role))

    def _has_role(self, role: Role) -> bool:
        """Return whether the caller has a role in the chosen project or, if none is chosen, in any project."""
        if self._chosen:
            return self._rights.allows(role, self._chosen)
        projects = self._rights.projects(role)
        return projects is None or len(projects) > 0

    def _send(self, operation: Operation, arguments: dict[str, Any], permit: _Permit) -> Any:
        """Make an authorized call. The caller counts as an admin only if it is one in all touched projects."""
        service = self._runner if permit.as_runner else self._service
        method = getattr(service, operation.name)
        rights = self._rights
        projects = permit.touched or [EVERYWHERE]
        admin = all(rights.allows(Role.ADMIN, project) for project in projects)
        # Some operations take an argument `admin`, which so far is true for an admin of any project.
        if "admin" in arguments:
            arguments["admin"] = arguments["admin"] and admin
        who = caller.get()
        confined_caller = replace(who, admin=who.trusted and admin, rights=rights, scope=permit.scope)
        with called_by(confined_caller):
            return method(*arguments.values())

    @cached_property
    def _runner(self) -> RunnerService:
        return RunnerService(self._service, self._name, self._patterns, self._runner_owns)

    def _is_runner_of(self, source: From, thing: str) -> bool:
        """Return whether a runner's grant covers this job, or this task or workflow."""
        if not any(grant.jobs for grant in self._rights.grants):
            return False
        (owner,) = self._owners(source, [thing])
        patterns = _job_patterns(self._rights.grants, owner.project)
        if not patterns:
            return False
        if source is From.NAME:
            return matches(patterns, thing)
        kind: Literal["task", "workflow"] = "task" if source is From.TASK else "workflow"
        jobs = StoreRuns.on(self._service).jobs_of_run(kind, thing)
        return any(matches(patterns, job) for job in jobs)

    def _hide_foreign(self, operation: Operation, role: Role, arguments: dict[str, Any]) -> set[str]:
        """Replace the foreign ids among the arguments by NOTHING. Returns the projects of the other ids."""
        # These are the names of the parameters. An operation of _BY_ID has its ids in the first parameter, and in those
        # named `…_ids`; see From.TASK.
        first, *others = arguments
        names_with_ids = [first] + [name for name in others if name.endswith("_ids")]
        touched: set[str] = set()
        for name in names_with_ids:
            single = isinstance(arguments[name], str)
            ids = [arguments[name]] if single else list(arguments[name])
            for at, owner in enumerate(self._owners(operation.project, ids)):
                if self._may_use(operation, role, ids[at], owner):
                    touched.add(owner.project)
                elif self._may_see(owner):
                    raise refusals.lacks_role(role, owner.project)
                else:
                    ids[at] = NOTHING
            arguments[name] = ids[0] if single else ids
        return touched

    def _may_use(self, operation: Operation, role: Role, thing: str, owner: Owner) -> bool:
        """Return whether the caller has the role in the thing's project, or may use the thing as a runner."""
        if self._rights.allows(role, owner.project):
            return True
        return RunnerService.offers(operation) and self._runner_owns(operation.project, thing)

    def _may_see(self, owner: Owner) -> bool:
        """Return whether the caller may know that the things of this owner exist."""
        return any(self._rights.allows(Role.VIEWER, project) for project in (owner.project, *owner.guests))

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
        """Refuse to start a job or schedule outside the chosen project. Other operations pass."""
        if operation.name in _STARTS and name != NOTHING:
            self._check_choice(Role.RUNNER, name)

    def _check_choice(self, role: Role, name: str) -> None:
        """Refuse a name that is not in the project that the request has chosen."""
        if not self._chosen:
            return
        owner = project_of_name(name, self._projects)
        if owner != self._chosen:
            # If the chosen project is unknown or foreign, this raises that refusal instead.
            self._checked_scope(role, ())
            raise refusals.not_chosen(name, owner, self._chosen)

    def _checked_scope(self, role: Role, named: Collection[str]) -> frozenset[str] | None:
        """Return the scope of a call, and refuse unless the caller has the role in all of it.

        `named` has the project of each new task or workflow, or "" if it names none.
        """
        scope: frozenset[str] | None
        if self._chosen:
            scope = frozenset([self._chosen])
        else:
            scope = self._rights.projects(role)
        scope_is_empty = scope == frozenset()
        if named and not scope_is_empty:
            # `callers_project` chooses the project for work that names none, from the scope of the current caller.
            with called_by(replace(caller.get(), scope=scope)):
                scope = frozenset(project or callers_project() for project in named)
            if len(scope) > 1:
                raise refusals.mixed_projects()
        if not scope and self._patterns and not self._has_role(Role.VIEWER):
            raise refusals.only_runner(role)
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
            # The caller's roles are the same in all projects, so the owners need not be looked up.
            return [Owner()] * len(ids)
        unknown = [thing for thing in dict.fromkeys(ids) if (source, thing) not in self._known]
        if unknown:
            found = StoreOwners.on(self._service).owners(source, unknown)
            # A missing run is not remembered, because this request may create it.
            self._known |= {
                (source, thing): owner for thing, owner in zip(unknown, found, strict=True) if owner.project
            }
        return [self._known.get((source, thing), Owner()) for thing in ids]


def _first_argument(arguments: dict[str, Any]) -> Any:
    return next(iter(arguments.values()))


def _named_projects(arguments: dict[str, Any]) -> set[str]:
    """Return the projects that new tasks or a new workflow name, with "" for those that name none."""
    if "submissions" in arguments:
        work = arguments["submissions"]
    else:
        work = [arguments["workflow"]]
    return {vars(part).get("project") or "" for part in work}


def _job_patterns(grants: Iterable[Grant], project: str) -> list[str]:
    """Return the patterns of the jobs that a runner with these grants has in a project."""
    patterns: list[str] = []
    for grant in grants:
        if grant.project in (EVERYWHERE, project):
            patterns += grant.jobs
    return patterns


def _lists_of_runner(rights: Rights, chosen: str) -> tuple[frozenset[str] | None, list[str]]:
    """Return the projects and the job patterns to which lists of jobs and runs are limited for a runner."""
    grants = sorted(grant for grant in rights.grants if grant.jobs)
    if chosen or not grants:
        return frozenset([chosen]), _job_patterns(grants, chosen)
    # Patterns must not reach into a project that has other ones. The runner sees that project by choosing it.
    patterns = grants[0].jobs
    with_same_patterns = Rights(tuple(grant for grant in grants if grant.jobs == patterns))
    return with_same_patterns.projects(Role.RUNNER), list(patterns)
