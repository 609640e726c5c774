"""Finds out whether the form of a job would repeat work. Internal."""

from collections.abc import Mapping

from common.features.operations.declarations import From, Operations, reads
from common.features.stage5.teams.scope import scope
from common.process.tokens import Role
from stage5_ops.automation.jobs.starting import JobStarter, Start
from stage5_ops.automation.open_work.model import WorkState
from stage5_ops.automation.open_work.store import OpenWorkStore


class StoreFormWork(Operations):
    """Only the console uses it."""

    @reads(Role.VIEWER, project=From.NAME)
    def work_of_values(self, job_id: str, params: Mapping[str, object], request_id: str = "") -> WorkState | None:
        """Return the state of the work of a new run with these values; None if the request has its run already."""
        (state,) = OpenWorkStore(self._store, scope()).of_planned(job_id, [(params, self._store.now())])
        return None if JobStarter(self._store).has_started(Start(job_id, params, "", request_id)) else state
