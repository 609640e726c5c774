"""The Redis keys of pauses."""

KEYS = {
    "pauses:all": ("hash", "the id of a pause -> who made it, why, its start and its end, as JSON"),
    "pause:<id>": (
        "set",
        "the jobs, and schedules without a job, that are in a pause; `schedule:<id>` for one schedule alone",
    ),
    "pauses:periods": ("hash", "such a member -> the periods of its pauses as JSON, with the last ten that have ended"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
