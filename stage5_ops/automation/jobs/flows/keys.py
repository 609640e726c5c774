"""The Redis keys of steps."""

DUE, TAKEN, WAKEUP = "steps:due", "steps:taken", "bell:steps"
KEYS = {
    DUE: ("zset", "steps of workflows that a task-manager has to resolve, in turns by outermost run"),
    "steps:turns": ("hash", "project -> the step and the score with which its last run joined steps:due"),
    TAKEN: ("string", "when a task-manager last took such a step (ms); expires"),
    "run:<id>:full": ("zset", "steps of an outermost run whose child runs wait for room, by their depth; expires"),
    WAKEUP: ("list", "at most one element, which wakes a task-manager that resolves steps"),
    "group:<id>:held": ("zset", "tasks of a step that wait for a slot of its atOnce, by their numbers"),
    "group:<id>:placed": ("set", "tasks of a step that hold such a slot"),
    "values:<id>": ("hash", "large values that many tasks of this workflow get, as JSON"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
