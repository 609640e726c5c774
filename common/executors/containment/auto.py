"""Chooses the best way to track processes on this machine, and logs it at the start."""

import logging
from collections.abc import Callable
from pathlib import Path

from common.executors.containment.cgroups import OOM_GROUP_WARNING, is_killed_together
from common.executors.containment.control_groups import ControlGroups, NoControlGroups
from common.executors.containment.process_group import ProcessGroup, ProcessGroups, TaskLimits
from common.executors.containment.process_trees import ProcessTrees

log = logging.getLogger("dts.executors")


class AutoProcessGroups:
    """Uses control groups if it may create them, or otherwise process trees. Thread-safe.

    `fence` is the pid of the subreaper above this process. Without it, control groups are not used, because this
    process may share its group with others. `adopted` is an open file that lists the fence's children. If the
    fence could not become the `subreaper`, no end is certain.
    """

    def __init__(
        self,
        boot_id: str,
        fence: int | None,
        limits: TaskLimits,
        *,
        groups: bool = True,
        adopted: int | None = None,
        subreaper: bool = True,
    ) -> None:
        self._limits = limits
        self._trees = ProcessTrees(boot_id, fence if subreaper else None, adopted)
        self._groups: ControlGroups | None = None
        if groups and fence is not None:
            self._groups = ControlGroups(boot_id, fence, limits, adopted=adopted, subreaper=subreaper)
        self._set_backend(self._trees)

    @property
    def bases(self) -> list[Path]:
        """The parent groups of all control groups of this boot; empty if it has none."""
        return self._groups.bases if self._groups and self._backend is self._groups else []

    def open(self) -> None:
        if is_killed_together():
            log.warning(OOM_GROUP_WARNING)
        reason = "switched off" if self._trees.reaper is not None else "without a fence they are not used"
        if self._groups:
            try:
                self._groups.open()
            except NoControlGroups as error:
                reason = str(error)
            else:
                self._set_backend(self._groups)
                enforced = " and ".join(map(str, self._groups.default_limits)) or "no limits"
                log.info("each task has a control group of its own, with %s", enforced)
                return
        self._trees.open()
        log.warning("no control groups (%s): the agent finds the processes of tasks by scanning /proc", reason)
        if self._limits:
            log.warning("DTS_TASK_MEMORY and DTS_TASK_PROCESSES are not enforced: there are no control groups")

    def close(self) -> None:
        self._backend.close()

    def _set_backend(self, process_groups: ProcessGroups) -> None:
        self._backend = process_groups
        # Bound directly instead of wrapped in a method, because each attempt calls it.
        self.create_group: Callable[..., ProcessGroup] = process_groups.create_group
