"""Makes the incomplete entries of $TASK_NEEDS unreadable, and fails the attempts that try to read one.

Such an entry is a symbolic link to nothing, so no command can work on half of its data. A script can ignore that error,
as in `echo "$(wc -l < output)"`. But the kernel records when a link was followed, in the link's access time.
"""

import os
from collections.abc import Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from common.domain.result import Reason, Result


@dataclass(frozen=True, slots=True)
class IncompleteInput:
    """An entry of $TASK_NEEDS that can't be read."""

    link: Path
    """The link whose access time shows a read."""
    why: str

    def was_read(self) -> bool:
        """Return whether a process has tried to open the entry."""
        try:
            return self.link.lstat().st_atime > 0
        except OSError:
            # The task may delete its inputs.
            return False

    def is_watched(self) -> bool:
        """Return False if its file system records no access times."""
        try:
            return not os.statvfs(self.link.parent).f_flag & os.ST_NOATIME
        except OSError:
            return False


def withhold(entry: Path, why: str) -> IncompleteInput:
    """Create an unreadable entry, like $TASK_NEEDS/extract/output. `why` continues its name. Raises OSError."""
    # `ls -l` touches the entry itself. Only following it touches this second link.
    link = entry.with_name(f".{entry.name}")
    link.symlink_to("incomplete")
    os.utime(link, (0, 0), follow_symlinks=False)
    entry.symlink_to(link.name)
    return IncompleteInput(link, f"$TASK_NEEDS/{entry.parent.name}/{entry.name} {why}")


def check_inputs(result: Result, inputs: Sequence[IncompleteInput]) -> Result:
    """Return the result of an attempt, which is a final failure if the attempt has read one of these inputs."""
    if read := [incomplete for incomplete in inputs if incomplete.was_read()]:
        result = result.incomplete(_summary(read))
        # A retry would get the same input.
        return replace(result, retryable=False) if result.charged else result
    if inputs and result.reason is Reason.EXIT_CODE and not inputs[0].is_watched():
        return result.with_note(_summary(inputs))
    return result


def _summary(inputs: Sequence[IncompleteInput]) -> str:
    more = f" (and {len(inputs) - 1:,} more)" if len(inputs) > 1 else ""
    return inputs[0].why + more
