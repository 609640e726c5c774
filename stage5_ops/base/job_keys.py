"""The Redis keys of jobs, for the groups that only read them. automation/jobs/keys.py describes each."""

from common.store.keys import Keys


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
