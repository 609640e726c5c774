"""Internal. The operations that a RunnerService needs from the task-managers."""

from collections.abc import Sequence
from dataclasses import replace

from common.domain.query import Query
from common.domain.responses import Page
from common.domain.stage5.job_patterns import matches
from common.process.tokens import Role
from common.service import codecs
from common.service.operations import Operations, reads
from common.transports.redis.client import redis_errors
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.runs import Kind, RunRef
from stage5_ops.history.runs.finder import RunFinder
from stage5_ops.history.runs.reader import RunReader


class StoreRuns(Operations):
    """The operations on the runs of jobs, for runners."""

    @reads(Role.VIEWER)
    def jobs_of_run(self, kind: Kind, run_id: str) -> list[str]:
        """Return the job of a "workflow", or those of a "task" and of its workflow. Empty if there are none."""
        return RunReader(self._store).jobs_of(RunRef(kind, run_id))

    @reads(Role.VIEWER, forms={"query": codecs.QUERY}, result=codecs.PAGE)
    def find_runs(self, query: Query, patterns: Sequence[str], limit: int, cursor: str = "") -> Page:
        """Like `find`, among the runs of the jobs that match the patterns, also of deleted ones."""
        keys = JobKeys(self._store.keys)
        with redis_errors(), self._store.redis.pipeline(transaction=True) as pipe:
            pipe.smembers(keys.all)
            pipe.hkeys(keys.deleted)
            stored, deleted = pipe.execute()
        ids = [one for one in {*stored, *deleted} if matches(patterns, one) and matches(query.jobs or ["*"], one)]
        # The indexes have chosen the jobs. A task in the workflow of one of them can be a run of any job.
        return self._store.find(replace(query, jobs=("*",)), limit, cursor, RunFinder(self._store, ids))


OPERATIONS = [StoreRuns]
