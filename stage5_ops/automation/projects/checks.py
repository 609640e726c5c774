"""Who may change which setting of a project, and to what."""

from common.domain.errors import InvalidProject, NeedsAdmin
from common.domain.rights import EVERYWHERE, Role
from common.features.notifications.receivers import secrets_of_receivers
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.features.stage5.teams.scope import is_admin_of
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.automation.projects.model import ProjectSettings
from stage5_ops.automation.projects.store import ProjectStore, StoredProject
from stage5_ops.base.project_refusals import lacks_role


def check_change(store: TaskStore, old: StoredProject, new: ProjectSettings) -> None:
    """Raise InvalidProject or NeedsAdmin unless the caller may give a project these settings."""
    if old.exists and old.id != DEFAULT_PROJECT:
        owner = old.id
    else:
        # Only an admin of the server adds projects, or changes `default`.
        owner = EVERYWHERE
    if not is_admin_of(owner):
        raise lacks_role(Role.ADMIN, owner)
    before = old.settings
    same_quotas = new.max_running == before.max_running and new.max_waiting in (before.max_waiting, old.max_waiting)
    if not same_quotas and not is_admin_of(EVERYWHERE):
        english = "only an admin of the server can change the quotas maxRunning and maxWaiting; ask one"
        raise NeedsAdmin(phrase("manage.quotas", english))
    if new.notify and old.id == DEFAULT_PROJECT:
        raise InvalidProject(phrase("manage.default", "notify: the receiver of default is the setting DTS_NOTIFY_URL"))
    for name in secrets_of_receivers(new.notify):
        if project_of_name(name, [old.id]) != old.id:
            english = "notify: the secret {0} does not belong to the project {1}; use one like {1}-chat"
            raise InvalidProject(phrase("manage.foreign-secret", english, name, old.id))
    if store.dead_receivers and new.notify != before.notify:
        store.dead_receivers.refuse([new.notify], InvalidProject)


def check_shared(store: TaskStore) -> None:
    """Raise InvalidProject unless the server has projects. Without any, `default` has no settings."""
    if not ProjectStore(store).all():
        english = "default is the only project; use the server's settings DTS_NOTIFY_URL and DTS_PENDING_BOUND"
        raise InvalidProject(phrase("manage.only-default", english))


def receiver_warnings(store: TaskStore, project: StoredProject) -> list[str]:
    """Return a warning for each secret that a project's receiver lacks. The project may be added before them."""
    names = secrets_of_receivers(project.settings.notify)
    found = SecretStore(store).read(names) if names else {}
    english = "its messages can't be sent until the secret {0} has the receiver's URL: dts secret set {0}"
    return [phrase("manage.no-secret", english, name) for name in names if name not in found]
