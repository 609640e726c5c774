"""Which projects may read and use a bundle. Knowing its id is not enough.

A bundle is stored once, and has a list of owners. An upload adds the projects of its sender as one owner: `billing`,
`billing+shop`, or `*` for the whole server. Only a caller who has all these projects can read it then. When the sender
names it in a definition or task, the project of that work becomes an owner too.
"""

from common.features.stage5.teams.projects import DEFAULT_PROJECT
from common.features.stage5.teams.store import read_projects
from common.store.tasks import TaskStore
from stage5_ops.history.bundles.reference_store import named_with_prefix
from stage5_ops.history.bundles.store import BundleIndex

SERVER = "*"


def owner_for(projects: frozenset[str] | None) -> str:
    """Return the owner of an upload by somebody with these projects."""
    return SERVER if projects is None else "+".join(sorted(projects))


def may_read(index: BundleIndex, bundle_id: str, projects: frozenset[str] | None) -> bool:
    """Return whether somebody with these projects may know of a bundle. Raises Unavailable."""
    return projects is None or any(projects.issuperset(owner.split("+")) for owner in index.owners(bundle_id))


def adopt_bundles(store: TaskStore, project: str) -> None:
    """Give a project the bundles of the definitions with its prefix. Call it before the project is stored.

    `default` keeps them for the earlier runs. It can be repeated. Raises Unavailable.
    """
    index = BundleIndex(store)
    if project not in read_projects(store.redis, store.keys):
        index.disown(project)
        for bundle_ids in named_with_prefix(store, f"{project}-"):
            index.claim(bundle_ids, project, [DEFAULT_PROJECT])
