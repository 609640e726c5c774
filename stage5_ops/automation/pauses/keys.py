"""The Redis keys of pauses."""

KEYS = {
    "pauses:all": ("hash", "the id of a pause -> who made it, why, its start and its end, as JSON"),
    "pause:<id>": ("set", "the jobs, and schedules without a job, that have not been resumed from a pause"),
    "pauses:periods": ("hash", "job -> the periods of its pauses as JSON, with the last ten that have ended"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
