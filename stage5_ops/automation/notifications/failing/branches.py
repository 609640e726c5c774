"""Branch: runs of a job that have their own record, so that the successes of other branches cause no flood. Internal.

These are the runs of a separate schedule that names the job, and the child runs of one step that a schedule causes.
"""

import re
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from common.domain.errors import CorruptTask
from common.domain.ids import name_of
from common.features.stage5.teams.stored_run import StoredRun
from common.features.workflows.store import StoredWorkflow
from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.text.formatting import compact_json
from stage5_ops.automation.notifications.plan import RECORD, Plan
from stage5_ops.automation.notifications.record import Record
from stage5_ops.automation.notifications.streaks import digest
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.history.archive.reading.source import ArchiveUnavailable

FAILING = "failingBranches"
"""The field of a job with their names. For a step, a dot and the step's name follow."""
MAIN = ""
"""The branch of all other runs."""
CHILD = "/"
"""Begins the name of a branch of child runs. That of a schedule is its id."""
DATE = re.compile(r"\d{4}-\d\d-\d\d")


def is_schedule(started_by: str) -> bool:
    """Followers and child runs have the starter of the run that has caused them."""
    return started_by.startswith("schedule:")


def work_of(job_id: str, params: Mapping[str, object]) -> str:
    """Return a digest of a job and its parameters. Dates don't count, because a schedule changes them each day."""
    lasting = sorted((name, value) for name, value in params.items() if not DATE.fullmatch(str(value)))
    return digest(compact_json([job_id, lasting]))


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
                return CHILD + digest(" ".join(path))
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

    def others(self, own: str | None, *, is_scheduled: bool) -> dict[str, Record]:
        """Return the other branches that a success can change. Only the main one has runs by hand."""
        if own is None or not self.job_id:
            return {}
        names = {MAIN} if is_scheduled else self._failing()
        return {name: self.read(name) for name in names - {own}}

    def write(self, records: Mapping[str, Record]) -> None:
        for name, record in records.items():
            # A step can have thousands of items, so only those that fail keep a record.
            is_needed = record.failures or record.reports or not (self.step or name.startswith(CHILD))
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
        if name == MAIN or name.startswith(CHILD):
            return self._job_key, RECORD + name + self.step
        return self.keys.schedule(name), RECORD + self.step
