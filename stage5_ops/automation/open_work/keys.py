"""The Redis keys of open work."""

LEFT_OUT = "works:left-out"
MISSED = "works:missed"
GAPS = "works:gaps"
PAUSED = "works:paused"
DATED = "works:dated"
SCHEDULES = "works:schedules"

KEYS = {
    "works:open": ("zset", "jobs, and schedules without a job, that have open work, by since when (ms)"),
    "works:undone": ("zset", "the same for work that was cancelled, missed or not started, or is unknown"),
    "works:unfinished": ("zset", "the job, work id and name of each unfinished run of a job or schedule"),
    LEFT_OUT: ("set", "jobs, and schedules without a job, of which a pause has left something out"),
    MISSED: ("set", "those with notes of other runs that did not start"),
    GAPS: ("set", "those whose schedules have gaps that are not listed as open work yet"),
    PAUSED: ("zset", "paused schedules whose days count, by when they pass their next time (ms)"),
    DATED: ("hash", "job, or schedule without a job, whose days count -> the job that it follows, or ''"),
    SCHEDULES: ("hash", "schedule of one of those, or separate schedule of any job -> its job, or else itself"),
    "work:<id>": ("hash", "the open, done and closed work of a job or schedule, and its kind, as JSON"),
    "work:<id>:gaps": ("list", "at most 1,000 periods that its schedules have passed without a run, as JSON"),
    "work:<id>:left-out": ("hash", "at most 1,000 notes of its runs that did not start, as JSON"),
    "work:<id>:left-out:order": ("zset", "the names of those notes, by their last change (ms)"),
    "work:<id>:open": ("zset", "the ids of its open work, at most 1,000, by planned time (ms)"),
    "work:<id>:undone": ("zset", "the same for its work in works:undone"),
    "work:<id>:open-paused": ("zset", "the part of its open work that a pause has left out, which is dropped first"),
    "work:<id>:undone-paused": ("zset", "the same for its work in works:undone"),
    "work:<id>:settled": ("zset", "its last 400 done or closed records, and with `once` all of 400 days, by time (ms)"),
    "work:<id>:again:<id>": ("string", "who may start this work once more, although its job has `once`; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
