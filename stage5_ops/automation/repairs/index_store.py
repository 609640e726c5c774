"""Reads only the open work that a plan takes. All of it can be too much for the time limit of a request."""

import json
from collections.abc import Iterable, Sequence
from typing import NamedTuple

from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.chains import Chains
from stage5_ops.automation.open_work.model import OpenWork
from stage5_ops.automation.open_work.store import BATCH, OpenWorkStore

JOBS_PER_SCRIPT = 5

WorkKey = tuple[str, str]
"""The ids of a job and of its work."""


class Entry(NamedTuple):
    """Work that has a record of being open. Only its state shows whether it is superseded, or was done just now."""

    key: WorkKey
    planned_at: str
    reason: str

    @property
    def is_certain(self) -> bool:
        return self.reason in ("failed", "paused")


def key_of(choice: str) -> WorkKey:
    """Return the ids at the start of a plan's `choice` or `key`."""
    job_id, _, rest = choice.partition("/")
    return job_id, rest.partition("/")[0]


class WorkIndex(OpenWorkStore):
    """Use it for one call. It ignores the jobs of other projects. Its methods raise Unavailable."""

    def __init__(self, store: TaskStore, projects: frozenset[str] | None, chains: Chains) -> None:
        super().__init__(store, projects)
        self._chains = chains
        self._index_reads = Scripts(store.redis, store.keys, f"{__package__}.scripts", only_read=True)

    def entries(self, job_ids: Iterable[str]) -> list[Entry]:
        """Return an entry for all open work of these jobs, with any reason, the oldest first.

        A job comes before its followers, so a plan that is full takes no follower without its job.
        """
        own = self._names.among(sorted(set(job_ids)))
        entries = []
        for first in range(0, len(own), JOBS_PER_SCRIPT):
            batch = own[first : first + JOBS_PER_SCRIPT]
            rows = json.loads(self._index_reads.call("index_work", "", [], batch))
            for job_id, row in zip(batch, rows, strict=True):
                entries += [Entry((job_id, work_id), planned_at, reason) for work_id, planned_at, reason in row]
        depths = {job_id: len(self._chains.leaders(job_id)) for job_id in own}
        return sorted(entries, key=lambda entry: (entry.planned_at, depths[entry.key[0]], entry.key[0]))

    def named(self, choices: Iterable[str]) -> list[Entry]:
        """Like `entries`, for the work with these names."""
        keys = set(map(key_of, choices))
        return [entry for entry in self.entries(job_id for job_id, _ in keys) if entry.key in keys]

    def read(self, keys: Sequence[WorkKey]) -> dict[WorkKey, OpenWork]:
        """Return those of these pieces of work that are open, in the same order."""
        own = set(self._names.among(sorted({job_id for job_id, _ in keys})))
        keys = [key for key in keys if key[0] in own]
        found = {}
        for first in range(0, len(keys), BATCH):
            batch = json.dumps(keys[first : first + BATCH])
            for state in json.loads(self._index_reads.call("read_work", "", [], [batch])):
                found[state["job"], state["id"]] = self._decode_work(state["job"], state)
        return found
