"""The Redis keys of webhooks. Only jobs that have a hook get any."""

from common.store.keys import Keys

KEYS = {
    "hook:<job>:seen:<digest>": (
        "hash",
        "a signed delivery: its event and its run; expires 30 days after it last came",
    ),
    "hook:<job>:deliveries": ("list", "the last 50 signed deliveries with their outcomes, as JSON; expires"),
    "hook:<job>:refused": ("list", "the last refused request for each reason, with their number; expires"),
    "hook:<job>:audit": ("hash", "how many refused requests are not yet in the audit log, and when they may be"),
    "hooks:audit": ("hash", "the same for requests that name no hook, and how many entries this hour has had"),
    "hooks:invalid": ("zset", "the last deliveries from GitLab that had an invalid value, by time; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class HookKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self._prefix = f"{keys.namespace}hook:"
        self.shared_audit = f"{keys.namespace}hooks:audit"
        self.invalid = f"{keys.namespace}hooks:invalid"

    def of_project(self, project: str) -> str:
        """Return the pattern for the keys of a project's hooks."""
        return f"{self._prefix}{project}-*"

    def seen(self, job_id: str, digest: str) -> str:
        return f"{self._prefix}{job_id}:seen:{digest}"

    def deliveries(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:deliveries"

    def refused(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:refused"

    def audit(self, job_id: str) -> str:
        return f"{self._prefix}{job_id}:audit"
