"""The Redis keys of tasks that submit tasks."""

OPEN, CANCELS = "descendants:open", "descendants:cancels"
WAITS = "descendants:waits:"
KEYS = {
    f"{WAITS}<id>": ("string", "JSON: since when an attempt has waited for its descendants; expires"),
    OPEN: ("zset", "the paths and ids of unfinished tasks that other tasks have submitted"),
    CANCELS: ("hash", "the path of a task whose descendants are being cancelled -> who has cancelled it"),
    "family:<id>": ("hash", "the number of descendants of a task that has left Redis; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
