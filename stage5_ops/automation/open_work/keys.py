"""The Redis keys of the records of work."""

from common.store.keys import Keys

DUE = "works:due"
DATED = "works:dated"
UNFINISHED = "works:unfinished"
SUCCESSES = "works:successes"

BATCH = 100
"""How many records one script reads or writes."""

CERTAIN_LISTS = ("failed", "paused")
"""The lists of open work that is shown without `allReasons`."""
OPEN_LISTS = (*CERTAIN_LISTS, "schedule-paused", "undone")
"""Each has a limit of its own, so a long pause pushes out no failure."""

KEYS = {
    DUE: ("zset", "jobs, and schedules without a job, whose records need an update, by when (ms)"),
    DATED: ("hash", "job, or schedule without a job, whose days count -> the jobs that it follows, with blanks"),
    UNFINISHED: ("zset", "the job, work id and name of each unfinished run that has a piece of work"),
    SUCCESSES: ("string", "counts the successes of work whose days count, to tell which inputs a run has had"),
    "works:listed:<list>": ("zset", "the jobs that have records in this list, by since when (ms)"),
    "work:<id>": ("hash", "the rule of a job or schedule, how far its times are recorded, and its horizon"),
    "work:<id>:records": ("hash", "work id -> the record of that piece of work, as JSON"),
    "work:<id>:periods": ("zset", "the ids of the records that have a period, by its start in UTC (ms)"),
    "work:<id>:list:<list>": (
        "zset",
        "its work ids, by list: failed, paused, schedule-paused, undone, waiting, blocked, settled",
    ),
    "work:<id>:schedules": ("set", "the separate schedules that start it"),
    "work:<id>:users": ("set", "the jobs and schedules whose rules depend on its definition"),
    "work:<id>:backfills": ("set", "the times that a backfill has asked for, until they have records"),
    "work:<id>:for-followers": ("hash", "settled work that its followers may still owe -> those that it has started"),
    "work:<id>:changed": ("hash", "work whose change its followers have not seen yet -> a count of such changes"),
    "work:<id>:to-check": ("zset", "the work of a follower whose inputs have to be checked, by when (ms)"),
    "work:<id>:planned": ("set", "the work that waits in a plan, and so holds back its followers"),
    "work:<id>:again:<id>": ("string", "who may start this work once more; expires"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""


def work_key(keys: Keys, job_id: str, *parts: str) -> str:
    """Return the hash of a job's rule, or with `parts` one of the keys below it."""
    return ":".join([f"{keys.namespace}work:{job_id}", *parts])


def listed_key(keys: Keys, list_name: str) -> str:
    """Return the key of the jobs that have records in a list."""
    return f"{keys.namespace}works:listed:{list_name}"
