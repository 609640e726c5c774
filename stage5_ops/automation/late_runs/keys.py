"""The Redis keys of late runs."""

from common.store.keys import Keys

KEYS = {
    "late:watched": ("zset", "tasks, workflows, schedules and jobs with a lateAfter, by their next check (ms)"),
    "late:runs": ("hash", "late run -> JSON: what the list of late runs shows"),
    "late:open": ("zset", "late runs that have not ended, by when they became late (ms)"),
    "late:ended": ("zset", "the last 1,000 late runs that have ended, by when they became late (ms)"),
    "late:reported": ("zset", "ids of the last 10,000 runs that were reported as late before they existed"),
    "project:<id>:late:<state>": ("zset", "like `late:open` and `late:ended`, for one project"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


class LateKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self.all = [keys.namespace + name for name in KEYS if "<" not in name]
        self.watched, self.runs, self.open, self.ended, self.reported = self.all
