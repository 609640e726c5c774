"""Internal. Who has a role in a project, for those who add and remove projects. All functions raise Unavailable."""

from typing import TYPE_CHECKING, NamedTuple

from common.clock import SystemClock
from common.domain.rights import EVERYWHERE
from common.features.audit.recording import AuditRecorder, audit_entry
from common.service.tasks import TaskService
from common.store.tasks import TaskStore
from stage5_ops.access.tokens.operations import REVOKED, StoreTokens
from stage5_ops.access.tokens.store import IN_PROJECTS, TokenStore

if TYPE_CHECKING:
    from stage4_api.api.access import AccessControl


class Member(NamedTuple):
    """A token or a group of the login file. `kind` is "token" or "group"."""

    kind: str
    name: str
    role: str


def members(service: TaskService, project: str, access: "AccessControl") -> list[Member]:
    """Return who has a role in this project alone, or with EVERYWHERE on the whole server.

    Only a task-api knows the token file and the login file. The caller must be an admin of `project`.
    """
    stored = [
        Member("token", token["name"], token["role"])
        for token in StoreTokens.on(service).list_tokens()
        if token["role"] and not token["expired"] and project in (token.get("projects") or [EVERYWHERE])
    ]
    configured = access.configured_grants().items()
    return stored + [
        Member(kind, name, str(grant.role)) for (kind, name), grant in configured if grant.project == project
    ]


def forget_project(store: TaskStore, project: str, by: str) -> list[str]:
    """Revoke the tokens that had only this removed project, and return their names. It can be repeated.

    This only tidies up: tokens and sessions lose their role at the moment when the project is removed.
    """
    tokens = TokenStore(store)
    left = [record for record in tokens.records() if record["role"].startswith(IN_PROJECTS) and not record["projects"]]
    for record in left:
        tokens.revoke(record["name"], record["digest"], by)
    AuditRecorder(store, SystemClock()).record([audit_entry(REVOKED, [record["name"]], by) for record in left])
    store.drop_audit_index(project)
    return [record["name"] for record in left]
