"""Which method answers each request of an agent about artifacts, needed logs, bundles and values."""

from collections.abc import Callable
from typing import Any

from common.store.tasks import TaskStore
from stage5_ops.base.agent_api import artifact_protocol as protocol
from stage5_ops.base.agent_api.protocol import NEEDED_OUTPUT, Call, Model
from stage5_ops.history.artifacts.manager.needed_logs import NeededLogs
from stage5_ops.history.artifacts.manager.needs import NeededDownloads
from stage5_ops.history.artifacts.manager.store import ArtifactStore
from stage5_ops.history.artifacts.manager.uploads import Uploads
from stage5_ops.history.artifacts.manager.values import ValueUploads
from stage5_ops.history.bundles.downloads import BundleDownloads


def artifact_handlers(store: TaskStore) -> dict[Call[Any, Any], Callable[[str, Any], Model]]:
    """Each handler gets the name of the agent, which the caller has checked, and the request."""
    files = ArtifactStore(store)
    uploads, downloads = Uploads(store, files), NeededDownloads(store, files)
    return {
        protocol.LIMITS: lambda _agent, _request: files.limits,
        protocol.LIST: uploads.begin,
        protocol.PUT_PIECE: uploads.append,
        protocol.NEEDS: downloads.with_files,
        protocol.NEEDED_LIST: downloads.file_list,
        protocol.NEEDED_PIECE: downloads.piece,
        NEEDED_OUTPUT: NeededLogs(store).page,
        protocol.FILES_PIECE: BundleDownloads(store).for_agent,
        protocol.VALUE_PIECE: ValueUploads(store).append,
    }
