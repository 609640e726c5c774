"""The Redis keys of the archive, and its marks in hashes.

The scripts that end tasks also build `archive:id`, `archive:queue` and `task:<id>:late`.
"""

from common.store.keys import Keys

KEYS = {
    "archive:id": (
        "string",
        "the id of the archive; while it exists, nothing is deleted before it is archived",
    ),
    "archive:queue": ("zset", "ids of ended tasks that wait to be archived, by since when (ms)"),
    "archive:failed": ("zset", "ids of tasks that could not be archived, by when that is tried again (ms)"),
    "archive:output": ("zset", "ids of archived tasks whose output is still in Redis, by when they were archived (ms)"),
    "archive:kept": ("zset", "ids of archived tasks whose hash is still in Redis, by when their retention began (ms)"),
    "archive:stubs": ("zset", "`task:<id>` or `workflow:<id>` of each stub, by when its seven days began (ms)"),
    "archive:counts": ("hash", "status -> how many tasks are only in the archive"),
    "archive:projects": ("hash", "<project>:<status> -> that project's part of archive:counts; default has the rest"),
    "archive:state": ("hash", "how far the indexes and the audit log are archived, totals, and the last error"),
    "archive:lock": ("string", "the task-manager that archives now; expires"),
    "archive:wanted": (
        "hash",
        "id of an archived task whose result a waiting task needs -> why it can't be read, or ''",
    ),
    "archive:held": (
        "hash",
        "id of a ready task whose agent reads logs only from Redis -> a needed task whose log has to come back",
    ),
    "archive:unreadable:<id>": ("string", "JSON: the needed task whose log a running task can't get, and why; expires"),
    "archive:uploads": ("zset", "ids of tasks whose files have not arrived, by their last known progress (ms)"),
    "archive:returning:<token>": ("string", "a part of a log that is being copied back from the archive; expires"),
    "task:<id>:late": ("list", "output that arrived after its attempt's log had left Redis, until it is archived"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""

REVISION = "revision"
"""Rises with each change of an ended task. It is the time of the change in ms, so it also rises after a restore."""
ARCHIVED = "archived"
"""The revision that the archive has."""
OUTPUT_LEFT = "outputLeft"
"""The logs of the attempts up to this number are only in the archive."""
RESULT_LEFT = "resultLeft"
"""The field `result` is only in the archive."""
NEEDED_BY = "neededBy"
"""Only in the archive's copy of a hash: the members of `task:<id>:needed`, separated by blanks."""
DELETED = "deleted"
"""A retry has found that the archive no longer has the task of this stub."""


class ArchiveKeys:
    """Builds these keys in the namespace of `keys`. Thread-safe."""

    def __init__(self, keys: Keys) -> None:
        self._keys, self._prefix = keys, f"{keys.namespace}archive:"
        self.id = keys.archive_id
        self.queue = f"{self._prefix}queue"
        self.failed = f"{self._prefix}failed"
        self.output = f"{self._prefix}output"
        self.kept = f"{self._prefix}kept"
        self.stubs = f"{self._prefix}stubs"
        self.counts = f"{self._prefix}counts"
        self.lock = f"{self._prefix}lock"
        self.wanted = f"{self._prefix}wanted"
        self.held = f"{self._prefix}held"
        self.uploads = f"{self._prefix}uploads"
        self.state = f"{self._prefix}state"
        self.fixed = [keys.namespace + name for name in KEYS if "<" not in name]

    def returning(self, token: str) -> str:
        return f"{self._prefix}returning:{token}"

    def unreadable(self, task_id: str) -> str:
        return f"{self._prefix}unreadable:{task_id}"

    def late(self, task_id: str) -> str:
        return f"{self._keys.task(task_id)}:late"
