"""The order of the list of jobs."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from functools import lru_cache

from common.features.schedules.store import StoredSchedule
from stage5_ops.automation.jobs.store import StoredJob
from stage5_ops.automation.pause_records.store import owner_of

BY_NEXT_RUN = "next"
_NEVER = "~"
"""It sorts after all timestamps."""
_IDEOGRAPHS = 0x20000
"""The start of a plane of Unicode that has room for all two-byte codes."""


@dataclass(frozen=True, slots=True)
class Entry:
    """A job with the times of its own schedule, or a schedule without a job."""

    id: str
    job: StoredJob | None
    schedule: StoredSchedule
    is_failing: bool
    match: str = ""
    """The line of its definition that the search has found."""
    other_times: Sequence[str] = ()
    """The next time of each separate schedule of a job; '' for one that has none."""

    @property
    def owner(self) -> str:
        """Its name in pauses."""
        return self.id if self.job else owner_of(self.schedule)

    def position(self, sort: str, *, paused: bool = False) -> str:
        """Return a unique text by which the list is sorted. It is also the cursor for the rows after this one."""
        name = (self.job and self.job.title) or self.id
        # A job and a schedule can have the same id. A tab sorts before all characters of names.
        parts = [_sort_text(name), self.id, "job" if self.job else "schedule"]
        if sort == BY_NEXT_RUN:
            times = () if paused else (self.schedule.next, *self.other_times)
            parts.insert(0, min(filter(None, times), default=_NEVER))
        return "\t".join(parts)


@lru_cache(8192)
def _sort_text(name: str) -> str:
    """Return a text that sorts 2 before 10, and the common Chinese characters by pinyin, as GB 2312 does."""
    text = re.sub("0*([0-9]{1,9})", lambda number: f"{len(number[1])}{number[1]}", name.casefold())
    return re.sub("[一-龥]", lambda character: chr(_IDEOGRAPHS + int.from_bytes(character[0].encode("gbk"))), text)
