"""Who has a role in a project, for those who add and remove projects. All functions raise Unavailable."""

from typing import TYPE_CHECKING, NamedTuple

from common.clock import SystemClock
from common.domain.rights import EVERYWHERE
from common.features.audit.recording import AuditRecorder, audit_entry
from common.service.tasks import TaskService
from common.store.tasks import TaskStore
from stage5_ops.access.tokens.documents import TokenRecord
from stage5_ops.access.tokens.operations import REVOKED, StoreTokens
from stage5_ops.access.tokens.store import IN_PROJECTS, TokenStore

if TYPE_CHECKING:
    from stage4_api.api.security.access import AccessControl


class Member(NamedTuple):
    """A token or a group of the login file. `kind` is "token" or "group"."""

    kind: str
    name: str
    role: str


def members(service: TaskService, project: str, access: AccessControl) -> list[Member]:
    """Return who has a role in this project alone, or with EVERYWHERE on the whole server.

    Only a task-api knows the token file and the login file. The caller must be an admin of `project`.
    """
    found = []
    for token in StoreTokens.on(service).list_tokens():
        if not token["role"] or token["expired"]:
            continue
        if project in (token.get("projects") or [EVERYWHERE]):
            found.append(Member("token", token["name"], token["role"]))
    for (kind, name), grant in access.configured_grants().items():
        if grant.project == project:
            found.append(Member(kind, name, str(grant.role)))
    return found


def forget_project(store: TaskStore, project: str, by: str) -> list[str]:
    """Revoke the tokens that had only this removed project, and return their names. It can be repeated.

    This only tidies up: tokens and sessions lose their role at the moment when the project is removed.
    """
    tokens = TokenStore(store)
    orphans = [record for record in tokens.records() if _has_lost_all_projects(record)]
    for record in orphans:
        tokens.revoke(record["name"], record["digest"], by)
    names = [record["name"] for record in orphans]
    entries = [audit_entry(REVOKED, [name], by) for name in names]
    AuditRecorder(store, SystemClock()).record(entries)
    store.drop_audit_index(project)
    return names


def _has_lost_all_projects(record: TokenRecord) -> bool:
    return record["role"].startswith(IN_PROJECTS) and not record["projects"]
