"""FormatMarker: raises the format of a data directory when its store gets the first project."""

from common.features.upgrades.versions import PROJECTS
from common.process.service import SLEEP_UNTIL_WOKEN, Service
from common.startup.resources import Resources
from stage5_ops.base.data_directory import PROJECTS_FORMAT, DataDirectory


class FormatMarker(Service):
    """It runs on each server, because any of them can add the project. Until then, the store keeps old ones out."""

    name = "format-marker"

    def __init__(self, directory: DataDirectory, resources: Resources) -> None:
        self._directory, self._used = directory, resources.used_features
        resources.waker.tasks.subscribe(self, 0, standalone_sleep=8)

    def step(self) -> float:
        if PROJECTS not in self._used:
            return 0.5
        self._directory.update(format=PROJECTS_FORMAT)
        return SLEEP_UNTIL_WOKEN
