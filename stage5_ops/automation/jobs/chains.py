"""The jobs that follow each other through `after`, and the work that a success would give them."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from functools import cache, cached_property
from typing import Any

from common.domain.errors import Rejected
from common.features.stage5.teams.names import Names
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.runs import RunRequest, build_run
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.store.jobs import leaders_in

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
        for follower in chain:
            chain += [leader for leader in self.direct_leaders(follower) if leader not in chain]
        return chain[1:]

    def direct_leaders(self, job_id: str) -> list[str]:
        """Return the jobs that this one names in `after`."""
        stored = self.job(job_id)
        named = leaders_in(stored.summary) if stored else []
        # A new project may have adopted one of the jobs. Then the follower can't start.
        return [leader for leader in named if self._names.project(leader) == self._names.project(job_id)]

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
            is_following = path[-1] in self.direct_leaders(job_id) and self._when(job_id) in starting
            if is_following and job_id not in path:
                values = None if params is None else self._values(job_id, params)
                yield job_id, values
                yield from self.followers([*path, job_id], values)

    def _when(self, job_id: str) -> str:
        stored = self.job(job_id)
        return str(stored.summary["after"]["when"]) if stored else ""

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
