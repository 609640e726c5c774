"""The Redis keys of open work. Internal."""

KEYS = {
    "works:open": ("zset", "jobs, and schedules without a job, that have open work, by since when (ms)"),
    "works:unfinished": ("zset", "the job, work id and name of each unfinished run of a job or schedule"),
    "work:<id>": ("hash", "the open, done and closed work of a job or schedule, as JSON"),
    "work:<id>:open": ("zset", "the ids of its open work, at most 1,000, by planned time (ms)"),
    "work:<id>:settled": ("zset", "its last 400 records of done or closed work, by their time (ms)"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
