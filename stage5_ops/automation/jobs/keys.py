"""The Redis keys of jobs. The scripts that create and delete tasks also build `job:<id>` and `job:<id>:runs`."""

KEYS = {
    "job:<id>": ("hash", "a job: its definition (spec, JSON), its revision, and who changed it when"),
    "after:due": ("zset", "`<follower> <run> <its creation>` of the runs that `after` must start, by next try (ms)"),
    "after:ends": ("hash", "member of after:due -> the parameters and people of the run that has ended (JSON)"),
    "after:troubles": ("hash", "member of after:due -> why its last try failed"),
    "job:<id>:followed": (
        "hash",
        "`<job> <machine>` -> the newest run of that job that it followed there, and its own",
    ),
    "job:<id>:followers": ("set", "ids of the jobs that name this one in `after`"),
    "job:<id>:line": ("zset", "ids of the unfinished runs with `oneAtATime`, by their numbers; 0 has the turn"),
    "job:<id>:line:<params>": ("zset", "the same for the runs of a scheduled job that have the same parameters"),
    "job:<id>:machines": ("hash", "machine -> the number of the newest run that worked there, and its outermost run"),
    "job:<id>:numbers": ("zset", "the members of `job:<id>:runs`, by their numbers"),
    "job:<id>:revisions": ("hash", "number -> an earlier or the current definition; `<number>:about` -> who and when"),
    "job:<id>:runs": ("zset", "`task:<id>` or `workflow:<id>` of the job's runs, by when they were created (ms)"),
    "job:<id>:schedules": ("set", "ids of the separate schedules that name this job, and don't allow overlap"),
    "jobs:all": ("set", "ids of all jobs"),
    "jobs:approvals": ("hash", "id of a deleted job -> its last approval (JSON), which its earlier runs still need"),
    "jobs:deleted": ("hash", "id of a deleted job -> its last revision, so that no number is used twice"),
    "jobs:migrated": ("string", "until when the tasks of jobs had no `maxLost` by default; for the history check"),
    "jobs:numbers": ("hash", "id of a job, also of a deleted one -> the number of its newest run"),
    "jobs:keep": ("hash", "id of a deleted job -> its last `keep` (s), which still applies to its runs"),
    "schedules:line:<id>": ("zset", "ids of the unfinished runs of a schedule without a job, while one is retried"),
}
"""The type and content of each key, for `dts doctor` and the documentation."""
