"""The Redis keys of tasks that submit tasks. Internal."""

OPEN, CANCELS = "descendants:open", "descendants:cancels"
KEYS = {
    OPEN: ("zset", "the paths and ids of unfinished tasks that other tasks have submitted"),
    CANCELS: ("hash", "the path of a task whose descendants are being cancelled -> who has cancelled it"),
    "family:<id>": ("hash", "the number of descendants of a task that has left Redis; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
