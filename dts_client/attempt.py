"""What the agent gives to an attempt with `submits`: its server, its token, and the id of its files.

They are not in DTS_API_…, because a client would combine that token with any address that it is given.
"""

import os
from collections.abc import Callable, Sequence
from functools import partial
from pathlib import Path, PurePath

URL, CA, TOKEN, BUNDLE = "TASK_API_URL", "TASK_API_CA", "TASK_API_TOKEN", "TASK_BUNDLE"


def inherited_bundle(selection: object) -> str:
    """Return the id of this attempt's files, for a task that it submits. Raises InvalidBundle if they lack a path."""
    from dts_client.bundle_files import finds

    bundle_id, folder = os.environ.get(BUNDLE, ""), os.environ.get("TASK_FILES")
    check_paths(selection, partial(finds, Path(folder)) if bundle_id and folder else lambda _: False)
    return bundle_id


def check_paths(selection: object, parent_has: Callable[[Sequence[str]], bool]) -> None:
    """Raise InvalidBundle unless the submitting task has all that a selection names. `parent_has` gets its parts."""
    from dts_client.bundle_files import parse
    from dts_client.bundle_format import InvalidBundle

    for name in parse(selection)[1]:
        path = PurePath(name)
        if not name.startswith("!") and (path.anchor or ".." in path.parts or not parent_has(path.parts)):
            raise InvalidBundle(
                f"a task gets the files of the task that submits it, which lack {name!r}. Add it to that task's `files`"
            )
