"""Makes the incomplete entries of $TASK_NEEDS unreadable, and fails the attempts that try to read one.

Such an entry is a symbolic link to nothing, so no command can work on half of its data. A script can ignore that error,
as in `echo "$(wc -l < output)"`. But the kernel records when a link was followed, in the link's access time.
Programs like `find` and `grep -r` skip links silently, so listing the entry's folder counts as a read, too.
"""

import contextlib
import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from common.domain.result import Reason, Result


@dataclass(frozen=True, slots=True)
class IncompleteInput:
    """An entry of $TASK_NEEDS that can't be read."""

    link: Path
    why: str
    is_searched: bool = False
    """Whether the command gives its name to `find`, which leaves no trace."""

    def was_read(self) -> bool:
        """Return whether a process has tried to open or copy the entry."""
        return self.is_searched or _was_accessed(self.link)

    def was_listed(self) -> bool:
        """Return whether a process has listed the folder of the entry."""
        return _was_accessed(self.link.parent)

    def is_watched(self) -> bool:
        """Return False if its file system records no access times."""
        try:
            return not os.statvfs(self.link.parent).f_flag & os.ST_NOATIME
        except OSError:
            return False


def withhold(entry: Path, why: str) -> IncompleteInput:
    """Create an unreadable entry, like $TASK_NEEDS/extract/output. `why` continues its name. Raises OSError."""
    entry.symlink_to("incomplete")
    os.utime(entry, (0, 0), follow_symlinks=False)
    return IncompleteInput(entry, f"$TASK_NEEDS/{entry.parent.name}/{entry.name} {why}")


def watch_folders(inputs: Sequence[IncompleteInput]) -> None:
    """Reset the access times of the folders. Call it just before the command starts, because the agent lists them."""
    for incomplete in inputs:
        with contextlib.suppress(OSError):
            os.utime(incomplete.link.parent, (0, 0), follow_symlinks=False)


def check_inputs(result: Result, inputs: Sequence[IncompleteInput]) -> Result:
    """Return the result of an attempt, which is a final failure if the attempt has read one of these inputs."""
    if not inputs:
        return result
    if read := [incomplete for incomplete in inputs if incomplete.was_read()]:
        return _final_failure(result, _summary(read))
    if listed := [incomplete for incomplete in inputs if incomplete.was_listed()]:
        advice = "The command has listed that folder. If it needs only other entries, name them"
        return _final_failure(result, f"{_summary(listed)}. {advice}")
    if result.reason is Reason.EXIT_CODE and not inputs[0].is_watched():
        return result.with_note(_summary(inputs))
    return result


def _was_accessed(path: Path) -> bool:
    try:
        return path.lstat().st_atime > 0
    except OSError:
        # The task may delete its inputs.
        return False


def _final_failure(result: Result, why: str) -> Result:
    result = result.incomplete(why)
    # A retry would get the same input.
    return replace(result, retryable=False) if result.charged else result


def _summary(inputs: Sequence[IncompleteInput]) -> str:
    more = f" (and {len(inputs) - 1:,} more)" if len(inputs) > 1 else ""
    return inputs[0].why + more
