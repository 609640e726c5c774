"""The jobs behind a task that another task has submitted."""

import json
from typing import NamedTuple

from common.features.stage5.jobs.job_run import JobRun


class OriginRun(NamedTuple):
    """A run of a job, and the name of the step in it that has led to a task with `submits`."""

    job_id: str
    revision: int
    created_at: str
    step: str


class Origin(NamedTuple):
    """The jobs behind a task that another task has submitted. They decide on its secrets and on approvals."""

    runs: list[OriginRun]
    """The run of its first ancestor, and then the runs around that one."""
    notifier: str
    """The job whose receivers it has inherited."""

    @classmethod
    def of(cls, text: str) -> Origin:
        """Read what `text` returned."""
        runs, notifier = json.loads(text) if text else ((), "")
        return cls([OriginRun(*run) for run in runs], notifier)

    def text(self) -> str:
        """Return it as it is stored; '' if no job is behind the task."""
        return json.dumps(self) if self.runs else ""

    @property
    def job(self) -> JobRun | None:
        """The run whose secrets it has inherited."""
        return JobRun(self.runs[0].job_id, self.runs[0].revision, {}, "") if self.runs else None
