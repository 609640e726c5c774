"""The Redis keys of jobs. The scripts that create and delete tasks also build `job:<id>` and `job:<id>:runs`."""

from common.store.keys import Keys

KEYS = {
    "job:<id>": ("hash", "a job: its definition (spec, JSON), its revision, and who changed it when"),
    "job:<id>:revisions": ("hash", "number -> an earlier or the current definition; `<number>:about` -> who and when"),
    "job:<id>:runs": ("zset", "`task:<id>` or `workflow:<id>` of the job's runs, by when they were created (ms)"),
    "jobs:all": ("set", "ids of all jobs"),
    "jobs:deleted": ("hash", "id of a deleted job -> its last revision, so that no number is used twice"),
    "jobs:keep": ("hash", "id of a deleted job -> its last `keep` (s), which still applies to its runs"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class JobKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self._prefix = f"{keys.namespace}job:"
        self.all = f"{keys.namespace}jobs:all"
        self.deleted = f"{keys.namespace}jobs:deleted"
        self.keep = f"{keys.namespace}jobs:keep"

    def job(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}"

    def revisions(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:revisions"

    def runs(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:runs"
