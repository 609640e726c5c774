"""The jobs that follow each other through `after`, and the work that a success would give them."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cache, cached_property
from typing import Any

from common.domain.errors import Rejected
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.runs import RunRequest, build_run
from stage5_ops.automation.jobs.store import JobStore

Params = Mapping[str, Any]


class Chains:
    """Reads each job once, so use it for one call. Raises Unavailable."""

    def __init__(self, store: TaskStore) -> None:
        jobs = JobStore(store)
        self.job = cache(jobs.get)
        self._followers = cache(jobs.followers)
        self._names = Names(store)
        self._store = store

    @cached_property
    def now(self) -> float:
        """The time for `today` in the values of followers."""
        return self._store.now()

    def leaders(self, job_id: str) -> list[str]:
        """Return the jobs that this one follows, the nearest first."""
        chain = [job_id]
        while (leader := self._after(chain[-1]).get("job")) and leader not in chain:
            chain.append(leader)
        return chain[1:]

    def followers(
        self,
        path: Sequence[str],
        params: Params | None,
        *,
        never_ran: bool = False,
        only: Collection[str] | None = None,
    ) -> Iterator[tuple[str, Params | None]]:
        """Yield the jobs that a success of the last job of `path` starts, at any depth, with their values if known.

        Unless it `never_ran`, the first job has failed before, which has started its followers with `when: always`.
        `only` limits its direct followers.
        """
        starting = ("success",) if len(path) == 1 and not never_ran else ("success", "always")
        for job_id in self._followers(path[-1]):
            if only is not None and job_id not in only:
                continue
            if job_id not in path and self._after(job_id).get("when") in starting:
                values = None if params is None else self._values(job_id, params)
                yield job_id, values
                yield from self.followers([*path, job_id], values)

    def _after(self, job_id: str) -> Mapping[str, str]:
        stored = self.job(job_id)
        after = stored.summary.get("after", {}) if stored else {}
        # A new project may have adopted one of the two jobs. Then the follower can't start.
        return after if after and self._names.project(after["job"]) == self._names.project(job_id) else {}

    def _values(self, job_id: str, of_leader: Params) -> Params | None:
        """Return None if they depend on what the leader will return."""
        stored = self.job(job_id)
        try:
            if not stored or not (after := stored.job.after):
                return None
            params = dict(after.params)
            for name, reference in after.references.items():
                if of_leader.get(reference.param) is None:
                    return None
                params[name] = of_leader[reference.param]
            run = build_run(stored.current, RunRequest(job_id, "", self.now, params)).job_run
        except Rejected:
            return None
        return run.params if run else None
