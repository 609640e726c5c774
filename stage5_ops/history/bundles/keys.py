"""The Redis keys of bundles."""

KEYS = {
    "bundles:stored": ("hash", "id of a bundle -> the name of its object in the archive"),
    "bundles:used": ("zset", "ids of bundles, by when they were last uploaded, admitted or found in use (ms)"),
    "bundles:trash": ("zset", "names of objects of deleted or replaced bundles, by since when (ms)"),
    "bundles:lost": ("set", "names of objects of bundles that the archive should have, but lacks"),
    "bundles:owners": ("hash", "id of a bundle -> the projects that may use it, unless that is only default"),
    "bundles:searched": ("set", "ids of the bundles that were searched for TASK_SCHEDULED_AT"),
    "bundles:timed": ("set", "ids of the bundles with a file that names TASK_SCHEDULED_AT"),
}
"""The type and content of each key, in the order in which the scripts get them."""
