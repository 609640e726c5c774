"""The check of `files` in the one admission."""

from common.domain.rights import Role
from common.domain.tracing import caller
from common.features.admission.work import Way, Work
from common.features.upgrades.store import is_only_checking
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.history.archive.handle import archive_of
from stage5_ops.history.archive.store.binding import bound_id
from stage5_ops.history.bundles.ownership import owner_for
from stage5_ops.history.bundles.store import BundleIndex

NO_ARCHIVE = phrase(
    "bundle.no-archive",
    "files: this system has no archive to store them in. Use `dts server`, or set DTS_ARCHIVE_URL and "
    "DTS_ARCHIVE_FILES for the task-managers",
)


def check_bundles(store: TaskStore, work: Work) -> None:
    """Raise the work's refusal unless its bundles are stored, and keep them from the clean-up. Uses only Redis."""
    # A dry run has uploaded nothing.
    unknown = [] if is_only_checking() else _keep(BundleIndex(store), work)
    # Nobody waits for the answer at a schedule's time. Its run fails on the agent, and so sends notifications.
    if work.way is Way.TIME:
        return
    if not (archive_of(store) or bound_id(store.redis, store.keys)):
        raise work.refusal(NO_ARCHIVE)
    if unknown and work.way.is_new:
        text = "files: the server has no bundle {}. Send the files with `dts apply` or `dts submit --include`"
        raise work.refusal(phrase("bundle.unknown", text, unknown[0]))


def _keep(index: BundleIndex, work: Work) -> list[str]:
    """Return the unknown bundles. New work knows only those of its project, and the uploads of its sender."""
    if not work.way.is_new:
        return index.renew(work.bundles)
    rights = caller.get().rights
    sender = owner_for(rights.projects(Role.OPERATOR) if rights else None)
    return index.claim(work.bundles, work.project, [work.project, sender])
