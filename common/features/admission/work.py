"""Work: what common.features.admission.admit decides on."""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from enum import Enum, auto
from typing import Protocol

from common.domain.errors import Rejected
from common.domain.task import TaskSpec
from common.features.notifications.receivers import NotifyValue
from common.features.stage5.files import bundles_of
from common.features.stage5.jobs.job_run import MayBeRun
from common.features.stage5.teams.projects import DEFAULT_PROJECT


class Way(Enum):
    """The entry point through which work arrives."""

    SUBMIT = auto()
    """Somebody submits tasks or a workflow."""
    DEFINE = auto()
    """Somebody stores a schedule, or applies a job."""
    DRAFT = auto()
    """Somebody stores one job. Its secrets need not exist yet."""
    DELETE = auto()
    """Somebody deletes a job."""
    RUN = auto()
    """Somebody starts a job, a copy of a workflow, or runs of a schedule."""
    TIME = auto()
    """The leader starts a run of a schedule."""
    RETRY = auto()
    """Somebody runs tasks again."""
    RETRY_MANY = auto()
    """Somebody runs unrelated tasks again. What the start gate checks must not stop the others."""

    @property
    def is_new(self) -> bool:
        """Whether it brings tasks that were not admitted before, as a definition or an earlier run."""
        return self in (Way.SUBMIT, Way.DEFINE, Way.DRAFT)


class Notifying(Protocol):
    """A task, a workflow or a schedule."""

    @property
    def notify(self) -> NotifyValue | None: ...


@dataclass(frozen=True, slots=True)
class Work:
    """Tasks that a caller asks to run: now, again, or by a definition."""

    way: Way
    refusal: type[Rejected]
    tasks: Sequence[TaskSpec]
    around: Sequence[Notifying] = ()
    """Their workflow and their schedule."""
    job: str = ""
    """The job that it defines or runs. A task can be the run of another one."""
    features: Sequence[str] = ()
    """The features that it needs beyond those of its fields."""
    project: str = field(default=DEFAULT_PROJECT, kw_only=True)
    """The project that it belongs to. It can use nothing of another one."""
    is_stored: Callable[[], bool] = field(default=lambda: False, kw_only=True)
    """Asks the store whether it has this work already, so that the request changes nothing."""

    @property
    def bundles(self) -> list[str]:
        """The ids in all its `files` fields."""
        return bundles_of(*self.around, *self.tasks)

    @property
    def notify(self) -> list[NotifyValue]:
        """All its `notify` fields."""
        return [notify for parts in (self.around, self.tasks) for part in parts if (notify := part.notify)]

    @property
    def is_by_task(self) -> bool:
        """Whether a running task has submitted all of it."""
        parts = self.around or self.tasks
        return bool(parts) and all(isinstance(part, MayBeRun) and part.is_by_task for part in parts)
