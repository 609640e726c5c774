"""The refusals at the border of a project. Each names its rule and who can help, but nothing foreign."""

from common.domain.errors import NeedsAdmin, NeedsProject
from common.domain.rights import Rights, Role
from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.text.phrases import phrase


def only_for_server(role: Role) -> NeedsAdmin:
    """Refuse something that belongs to no project."""
    english = "this needs the role {} on the whole server, not only in a project; ask an admin of the server"
    return NeedsAdmin(phrase("project.server", english, str(role)))


def only_runner(role: Role) -> NeedsAdmin:
    """Refuse something to a caller who has no other role than runner."""
    return NeedsAdmin(phrase("project.runner", "you have the role runner; this needs the role {}", str(role)))


def unknown_project(project: str) -> NeedsProject:
    """Refuse a project that does not exist, to a caller who would have a role in it."""
    return NeedsProject(phrase("project.missing", "there is no project {}; `dts project list` shows them", project))


def lacks_role(role: Role, project: str) -> NeedsAdmin:
    """Refuse something in a project that the caller knows or has named. It does not say whether the project exists."""
    if not project or (project == DEFAULT_PROJECT and role is Role.ADMIN):
        return only_for_server(role)
    english = "this needs the role {} in the project {}; `dts whoami` shows your roles. Ask its admin, or the server's"
    return NeedsAdmin(phrase("project.role", english, str(role), project))


def foreign_name(name: str, project: str, role: Role, rights: Rights) -> NeedsAdmin:
    """Refuse to store a job, schedule, secret or calendar whose name belongs to `project`."""
    own = sorted((rights.projects(role) or frozenset()) - {DEFAULT_PROJECT})
    if project != DEFAULT_PROJECT and rights.allows(Role.VIEWER, project):
        return lacks_role(role, project)
    if not own:
        english = "the name {} begins with the prefix of another project; choose another name"
        return NeedsAdmin(phrase("project.prefix", english, repr(name)))
    english = "the prefix of a name decides its project, so yours must begin with {}; use {} instead of {}"
    prefixes = ", ".join(f"{project}-" for project in own)
    first, dash, rest = name.partition("-")
    better = f"{first.lower()}-{rest}" if dash and first.lower() in own else f"{own[0]}-{name}"
    return NeedsAdmin(phrase("project.name", english, prefixes, repr(better), repr(name)))


def not_chosen(name: str, project: str, chosen: str) -> NeedsProject:
    """Refuse to store something whose name belongs to another of the caller's projects than the chosen one."""
    english = "the name {0} belongs to the project {1}, but you have chosen {2}; use {3}, or choose {1}"
    bare = name.removeprefix(f"{project}-")
    better = bare if chosen == DEFAULT_PROJECT else f"{chosen}-{bare}"
    return NeedsProject(phrase("manage.not-chosen", english, repr(name), project, chosen, repr(better)))


def mixed_projects() -> NeedsProject:
    """Refuse a batch whose tasks belong to several projects."""
    return NeedsProject(phrase("project.mixed", "a batch belongs to one project; send a batch for each project"))


def foreign_job(job_id: str, project: str) -> str:
    """Return why work of `project` can't name a job without its prefix. It does not say whether the job exists."""
    english = (
        "there is no job {} in the project {}. Steps, schedules and `after` stay within their project; "
        "to start another team's job, ask that team for a runner's token or a hook"
    )
    why = phrase("project.foreign-job", english, repr(job_id), project)
    if project == DEFAULT_PROJECT:
        return why
    english = "{}. If you mean a job of your own, write its whole name: {}"
    return phrase("project.prefixed-job", english, why, repr(f"{project}-{job_id}"))
