"""Reads only the open work that a plan takes. All of it can be too much for the time limit of a request."""

from collections.abc import Iterable
from typing import NamedTuple

from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.open_work.keys import CERTAIN_LISTS, OPEN_LISTS
from stage5_ops.automation.open_work.record_store import WorkKey
from stage5_ops.automation.open_work.store import OpenWorkStore
from stage5_ops.automation.open_work.updates import ALL


class Entry(NamedTuple):
    """Work in one of the `OPEN_LISTS`. Only its record has the exact reason."""

    key: WorkKey
    planned: float
    list_name: str

    @property
    def may_be_certain(self) -> bool:
        return self.list_name in CERTAIN_LISTS


def key_of(choice: str) -> WorkKey:
    """Return the ids at the start of a plan's `choice` or `key`."""
    job_id, _, rest = choice.partition("/")
    return job_id, rest.partition("/")[0]


class WorkIndex(OpenWorkStore):
    """Use it for one call. It ignores the jobs of other projects. Its methods raise Unavailable."""

    def __init__(self, store: TaskStore, projects: frozenset[str] | None, chains: Chains) -> None:
        super().__init__(store, projects)
        self._chains = chains

    def entries(self, job_ids: Iterable[str]) -> list[Entry]:
        """Return an entry for all open work of these jobs, with any reason, the oldest first.

        A job comes before its followers, so a plan that is full takes no follower without its job.
        """
        own = self._names.among(sorted(set(job_ids)))
        self._updates.catch_up(own)
        entries = []
        for job_id, lists in zip(own, self._records.listed(own, OPEN_LISTS, ALL), strict=True):
            for name, listed in lists.items():
                entries += [Entry((job_id, work_id), planned, name) for work_id, planned in listed]
        depths = {job_id: len(self._chains.leaders(job_id)) for job_id in own}
        return sorted(entries, key=lambda entry: (entry.planned, depths[entry.key[0]], entry.key[0]))

    def named(self, choices: Iterable[str]) -> list[Entry]:
        """Like `entries`, for the work with these names."""
        keys = set(map(key_of, choices))
        return [entry for entry in self.entries(job_id for job_id, _ in keys) if entry.key in keys]
