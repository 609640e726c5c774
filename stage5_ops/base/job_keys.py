"""The Redis keys of jobs, for the groups that only read them. automation/jobs/keys.py describes each."""

from common.store.keys import Keys
from common.store.tasks import TaskStore
from common.transports.redis.client import redis_errors


class JobKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self._prefix = f"{keys.namespace}job:"
        self.all = f"{keys.namespace}jobs:all"
        self.deleted = f"{keys.namespace}jobs:deleted"
        self.keep = f"{keys.namespace}jobs:keep"
        self.approvals = f"{keys.namespace}jobs:approvals"
        self.after_due = f"{keys.namespace}after:due"
        self.after_ends = f"{keys.namespace}after:ends"
        self.after_troubles = f"{keys.namespace}after:troubles"

    def job(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}"

    def revisions(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:revisions"

    def followers(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:followers"

    def numbers(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:numbers"

    def runs(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:runs"


def field_of_jobs(store: TaskStore, name: str) -> dict[str, str]:
    """Return one field of each job, by its id; '' if the job is damaged. Raises Unavailable. Internal."""
    keys = JobKeys(store.keys)
    with redis_errors(), store.redis.pipeline(transaction=False) as pipe:
        job_ids = sorted(map(str, store.redis.smembers(keys.all)))
        for job_id in job_ids:
            pipe.hmget(keys.job(job_id), "revision", name)
        rows = [row if isinstance(row, list) else ("", "") for row in pipe.execute(raise_on_error=False)]
    values = (value if value and revision and revision.isdecimal() else "" for revision, value in rows)
    return dict(zip(job_ids, values, strict=True))
