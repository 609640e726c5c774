"""The Redis keys of steps. Internal."""

DUE, BELL = "steps:due", "bell:steps"
KEYS = {
    DUE: ("zset", "steps of workflows that a task-manager has to resolve, by when they began to wait (ms)"),
    BELL: ("list", "at most one element, which wakes a task-manager that resolves steps"),
    "group:<id>:held": ("zset", "tasks of a step that wait for a place under its atOnce, by their numbers"),
    "group:<id>:placed": ("set", "tasks of a step that have such a place"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
