"""How the roles of a person's groups add up, and how sessions and answers show them."""

from collections.abc import Iterable, Sequence

from common.domain.rights import Grant, Role
from stage5_ops.access.login.documents import RoleFields, RoleIn

_HIGHEST_FIRST = (Role.ADMIN, Role.OPERATOR, Role.VIEWER, Role.RUNNER)


def added_up(grants: Iterable[Grant]) -> list[Grant]:
    """Return the grants that no other one includes, the highest first. A runner gets the jobs of all its groups."""
    jobs: dict[Grant, set[str]] = {}
    for grant in grants:
        jobs.setdefault(Grant(grant.role, grant.project), set()).update(grant.jobs)
    # A runner of the whole server sees only its jobs. An upgrade must not show it more.
    if Grant(Role.RUNNER) in jobs:
        jobs.pop(Grant(Role.VIEWER), None)
    kept = [grant for grant in jobs if not _is_included_in_another(grant, jobs)]
    kept.sort(key=lambda grant: (_HIGHEST_FIRST.index(grant.role), grant.project))
    return [grant._replace(jobs=tuple(sorted(jobs[grant]))) for grant in kept]


def role_fields(grants: Sequence[Grant]) -> RoleFields:
    """Return the fields for grants whose first one is the highest."""
    fields = RoleFields(role=str(grants[0].role), jobs=list(grants[0].jobs) or None)
    if any(grant.project for grant in grants):
        fields["roles"] = [
            RoleIn(role=str(role), project=project or None, jobs=list(jobs) or None) for role, project, jobs in grants
        ]
    return fields


def grants_of(fields: RoleFields) -> tuple[Grant, ...]:
    """Return the grants in the field `roles`, except those with a role of a later version."""
    grants = []
    for held in fields.get("roles", ()):
        if held["role"] in list(Role):
            project = held["project"] or ""
            jobs = tuple(held["jobs"] or ())
            grants.append(Grant(Role(held["role"]), project, jobs))
    return tuple(grants)


def _is_included_in_another(grant: Grant, grants: Iterable[Grant]) -> bool:
    return any(_includes(other, grant) for other in grants if other != grant)


def _includes(wider: Grant, grant: Grant) -> bool:
    if wider.role is Role.RUNNER:
        # Another runner's grant can have other jobs.
        return False
    return wider.role.covers(grant.role) and wider.project in ("", grant.project)
