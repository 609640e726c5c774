"""The Redis keys of repairs."""

RUNNING = "repairs:running"
ALL = "repairs:all"
KEYS = {
    "repair:<id>": ("hash", "a repair: who started it, its work, and the progress of each"),
    RUNNING: ("hash", "a digest of its work -> the id of a repair that has not ended"),
    ALL: ("zset", "the last 50 repairs and those that have not ended, by their start"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
