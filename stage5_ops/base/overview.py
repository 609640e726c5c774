"""What stage 5 adds to the overview of the system."""

from collections.abc import Callable
from typing import TypedDict, cast

from common.features.queries.overview import Cluster, Health, Overview
from stage5_ops.base.problems import ProblemListDocument


class ArchiveState(TypedDict):
    """The health of the archive's parts, and its Backlog."""

    parts: list[Health]
    waiting: int
    bytes: int
    seconds: float
    why: str
    failed: int
    failure: str


class LateName(TypedDict):
    """The fields of a late run that name it."""

    id: str
    job: str | None


class LateDocument(TypedDict):
    """Late runs. `open` counts those that have not ended, also beyond the list."""

    runs: list[LateName]
    open: int


class ServerDisk(TypedDict):
    """A disk with data of the task-manager that answers. Sizes are in bytes."""

    host: str
    path: str
    free: int
    size: int


class FullCluster(Cluster, total=False):
    """A part is missing while its feature is not used."""

    archive: ArchiveState
    disks: list[ServerDisk]
    late: LateDocument
    problems: ProblemListDocument


class FullOverview(Overview, FullCluster):
    """The overview of a task-manager of stage 5."""


def full_cluster(read: Callable[[], Cluster]) -> Callable[[], FullCluster]:
    """Return `read` with a type that lets stage 5 add its parts to the result."""
    return cast(Callable[[], FullCluster], read)


def full_overview(overview: Overview) -> FullOverview:
    """Return `overview` with the type that has the parts of stage 5, which the operation does not declare."""
    return cast(FullOverview, overview)
