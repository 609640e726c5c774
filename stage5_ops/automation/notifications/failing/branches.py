"""Branch: runs of a job that have their own record, so that the successes of other branches cause no flood.

Each schedule has one for its runs, one for each follower, and one for the child runs of each step. So their number does
not depend on the values of parameters.
"""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from common.domain.errors import CorruptTask
from common.domain.ids import name_of
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from common.store.keys import Keys
from common.store.tasks import TaskStore
from stage5_ops.automation.notifications.plan import RECORD, Plan
from stage5_ops.automation.notifications.record import Record
from stage5_ops.automation.notifications.streaks import digest
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.history.archive.reading.source import ArchiveUnavailable

FAILING = "failingBranches"
"""The field of a job with their names. For a step, a dot and the step's name follow."""
MAIN = ""
"""The runs of the job's own schedule, and those by hand with its parameters. Without a schedule, all runs by hand."""
IN_JOB = "/"
"""Begins the names of the other branches in the job's hash. The name of a separate schedule's branch is its id."""
OTHER_PARAMS = "/other"
"""The runs by hand whose parameters are not those of the job's own schedule."""
FOLLOWER = "/after/"
"""Begins the name of a follower's branch. The schedule's id and a slash follow."""


def is_schedule(started_by: str) -> bool:
    """Followers and child runs have the starter of the run that has caused them."""
    return started_by.startswith("schedule:")


def follower_branch(started_by: str) -> str:
    """Return the branch of the follower's runs that this schedule has caused."""
    return f"{FOLLOWER}{started_by.removeprefix('schedule:')}/"


def followed_schedule(branch: str) -> str:
    """Return '' unless it is a follower's branch."""
    return branch.removeprefix(FOLLOWER).removesuffix("/") if branch.startswith(FOLLOWER) else ""


def is_of_job(branch: str) -> bool:
    """Return whether the job is failing if this branch is. Separate schedules and outer runs have their own names."""
    return branch in (MAIN, OTHER_PARAMS) or branch.startswith(FOLLOWER)


def child_branch(store: TaskStore, run: StoredRun) -> str | None:
    """Return the branch of a child run that a schedule has caused. Raises Unavailable."""
    if not (isinstance(run, StoredWorkflow) and is_schedule(run.job_started_by)):
        return None
    path = [run.job_started_by]
    step_id = run.parent
    with suppress(ArchiveUnavailable, CorruptTask):
        while step_id and (step := store.get(step_id)) and (outer := store.workflows([step.workflow])[0]):
            path += [name_of(step_id, step.workflow), outer.job_id]
            step_id = outer.parent
            if not step_id:
                return IN_JOB + digest(" ".join(path))
    return None


@dataclass(frozen=True, slots=True)
class Branches:
    """Reads and writes the records of a job, or of one of its steps, in a plan."""

    plan: Plan
    keys: Keys
    job_id: str
    step: str

    def read(self, name: str) -> Record:
        return Record.decode(self.plan.read(*self._place(name)))

    def others(self, own: str | None, unplanned: str, *, is_scheduled: bool) -> dict[str, Record]:
        """Return the other branches that a success can change."""
        if own is None or not self.job_id:
            return {}
        failing = filter(is_of_job, self._failing()) if is_scheduled else self._failing()
        return {name: self.read(name) for name in {MAIN, unplanned, *failing} - {own}}

    def write(self, records: Mapping[str, Record]) -> None:
        for name, record in records.items():
            # A step can have thousands of items, so only those that fail keep a record.
            is_child = name.startswith(IN_JOB) and not is_of_job(name)
            is_needed = record.failures or record.reports or not (self.step or is_child)
            self.plan.write(*self._place(name), record.encode() if is_needed else "")
        failing = self._failing() - records.keys()
        failing |= {name for name, record in records.items() if record.failures and name != MAIN}
        if self.job_id:
            self.plan.write(self._job_key, FAILING + self.step, " ".join(sorted(failing)))

    @property
    def _job_key(self) -> str:
        return JobKeys(self.keys).job(self.job_id)

    def _failing(self) -> set[str]:
        return set(self.plan.read(self._job_key, FAILING + self.step).split()) if self.job_id else set()

    def _place(self, name: str) -> tuple[str, str]:
        if name == MAIN or name.startswith(IN_JOB):
            return self._job_key, RECORD + name + self.step
        return self.keys.schedule(name), RECORD + self.step
