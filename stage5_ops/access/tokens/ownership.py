"""Which tokens an admin may make and manage. A token's rights say whose it is, never its name."""

from collections.abc import Collection, Sequence

from common.domain.errors import NeedsAdmin, NeedsProject, Rejected
from common.domain.rights import EVERYWHERE, Role
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.scope import callers_project, in_scope, is_admin_of, scope
from common.text.phrases import phrase
from stage5_ops.access.tokens.documents import TokenRecord, WantedRights
from stage5_ops.access.tokens.places import STORED_NAME
from stage5_ops.base.project_refusals import lacks_role, only_for_server, unknown_project


def manages(record: TokenRecord) -> bool:
    """Return whether a token exists for the caller, who must be an admin wherever the token has its role."""
    if scope() is None:
        return True
    projects = record["projects"]
    if not any(map(in_scope, projects or [DEFAULT_PROJECT])):
        return False
    return all(map(is_admin_of, projects or [EVERYWHERE]))


def checked_projects(rights: WantedRights, jobs: Sequence[str], known: Collection[str]) -> list[str]:
    """Return the projects of a new token; none stands for the whole server. Raises NeedsAdmin and Rejected."""
    projects = _chosen_projects(rights, known)
    for project in projects:
        if not is_admin_of(project):
            raise lacks_role(Role.ADMIN, project)
        if project not in known:
            raise unknown_project(project)
    if rights["role"] == Role.ADMIN and DEFAULT_PROJECT in projects:
        english = "the project default has no admin of its own; choose all projects to make an admin of the server"
        raise Rejected(phrase("token.default", english))
    if projects and DEFAULT_PROJECT not in projects:
        _check_job_patterns(jobs, projects)
    return projects


def _chosen_projects(rights: WantedRights, known: Collection[str]) -> list[str]:
    """Return the named projects, or else that of the caller. Once a project exists, all projects must be asked for."""
    named = sorted(set(rights["projects"]))
    if rights.get("allProjects"):
        if named:
            english = "a token is either for the named projects or for all; choose one"
            raise NeedsProject(phrase("token.both", english))
        if not _is_server_admin():
            raise only_for_server(Role.ADMIN)
        return []
    if named:
        return named
    if scope() is not None:
        return [callers_project()]
    if set(known) - {DEFAULT_PROJECT}:
        english = (
            "this server has projects, so choose the token's project, or all projects: "
            "`--project ID` or `--all-projects` (in the API: `projects` or `allProjects`)"
        )
        raise NeedsProject(phrase("token.where", english))
    return []


def _check_job_patterns(patterns: Sequence[str], projects: Sequence[str]) -> None:
    """Raise Rejected if one of a runner's patterns can match no job of its projects."""
    for pattern in patterns:
        if not any(_can_begin_with(pattern, f"{project}-") for project in projects):
            english = "the pattern {} matches no job of the token's project, whose names begin with {}"
            raise Rejected(phrase("token.pattern", english, repr(pattern), f"{projects[0]}-"))


def full_name(name: str, projects: Sequence[str]) -> str:
    """Return the name under which a new token is stored. Raises Rejected.

    The token `ci` of billing's admin is `ci@billing`, so that it can't reveal, block or pass for a foreign token.
    """
    if _is_server_admin():
        return name
    name = f"{name}@{'.'.join(projects)}"
    if not STORED_NAME.fullmatch(name):
        raise Rejected(phrase("token.long", "the name {} has more than 64 characters; choose a shorter one", name))
    return name


def allowed_until(until: str, by: str, records: Sequence[TokenRecord]) -> str:
    """Return the last day that the caller may give a token, or '' for any. Raises NeedsAdmin if `until` is later."""
    if _is_server_admin():
        return ""
    name = by.partition("/")[2]
    if not STORED_NAME.fullmatch(name):
        # The caller is a person, and so has no token that expires.
        return ""
    own_until = next((record["until"] for record in records if record["name"] == name), None)
    if own_until is None:
        raise NeedsAdmin(phrase("access.unknown", "unknown token"))
    if own_until and until > own_until:
        english = "your token is valid until {}, so it can't make or link one that lasts longer; ask the server's admin"
        raise NeedsAdmin(phrase("token.outlasts", english, own_until))
    return own_until


def _is_server_admin() -> bool:
    return scope() is None or is_admin_of(EVERYWHERE)


def _can_begin_with(pattern: str, prefix: str) -> bool:
    """Return whether a name that matches the pattern can begin with the prefix."""
    start, star, _ = pattern.partition("*")
    if start.startswith(prefix):
        return True
    return bool(star) and prefix.startswith(start)
