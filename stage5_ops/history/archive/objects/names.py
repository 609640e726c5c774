"""Names of objects. dts makes all of them; none contains a user's text."""

import hashlib
import re

TASKS = "tasks/"
"""The prefix of all objects that belong to a task."""
BUNDLES = "bundles/"
UPLOADS = "uploads/"
"""The prefix of the pieces of bundles that are being uploaded."""
LASTING = (BUNDLES, TASKS)
"""The prefixes that a backup contains."""
_PART = r"[a-z0-9][a-z0-9._-]{0,199}"
_NAME = re.compile(rf"(?:{_PART}/){{0,7}}{_PART}")


def task_prefix(task_id: str, created: int | str) -> str:
    """Return the prefix of all objects of a task, like tasks/3fa/85f6…/. `created` is the time in its row's key.

    The first three digits spread a year of tasks over 4,096 folders.
    """
    digest = hashlib.sha256(f"{created} {task_id}".encode(errors="surrogatepass")).hexdigest()
    return f"{TASKS}{digest[:3]}/{digest[3:32]}/"


def is_name(name: str) -> bool:
    """Return whether dts could have made this name: lower-case words between slashes, none with a leading dot."""
    return bool(_NAME.fullmatch(name))


def checked_name(name: str) -> str:
    """Return the name. Raises ValueError if it isn't valid, which is a fault of the caller."""
    if not is_name(name):
        raise ValueError(f"{name!r} is not a valid name of an object")
    return name


def checked_prefix(prefix: str) -> str:
    """Return the prefix, which is empty or ends with a slash. Raises ValueError."""
    if prefix and not (prefix.endswith("/") and is_name(prefix[:-1])):
        raise ValueError(f"{prefix!r} is not a valid prefix of objects; it must end with a slash")
    return prefix
