"""Plan: what follows from one note."""

from collections.abc import Callable, Hashable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any, cast

from stage5_ops.automation.notifications.record import ANY_CAUSE, Address, Record
from stage5_ops.automation.notifications.store import FailureCounter, NotificationStore
from stage5_ops.automation.notifications.streaks import FailureStreak

RECORD = "notified"
"""The field of a job, schedule or run that has its Record. For a step, a dot and the step's name follow."""
OLD_COUNT = "failing"
"""Earlier releases had such a field for each position in the list of receivers, in the schedule or the run."""


@dataclass(frozen=True, slots=True)
class Plan:
    """Notifications and changed fields. They are valid while the fields that were read have the values in `assumed`."""

    store: NotificationStore
    notifications: list[Mapping[str, str]] = field(default_factory=list)
    counts: list[FailureCounter] = field(default_factory=list)
    assumed: dict[tuple[str, str], str] = field(default_factory=dict)
    cache: dict[Hashable, Any] = field(default_factory=dict)
    """What was read from the store. The plans of a batch can share it."""

    def is_outdated(self, written: Mapping[tuple[str, str], str]) -> bool:
        places = {(count.owner, count.field) for count in self.counts} | self.assumed.keys()
        return any(written[place] != self.assumed.get(place) for place in places & written.keys())

    def restart(self, written: Mapping[tuple[str, str], str]) -> Plan:
        """Return an empty plan that has the reads of this one, with the values that earlier plans have written."""
        assumed = {place: written.get(place, value) for place, value in self.assumed.items()}
        return Plan(self.store, assumed=assumed, cache=self.cache)

    def cached[**P, T](self, key: Hashable, read: Callable[P, T], *args: P.args, **kwargs: P.kwargs) -> T:
        """Return `read(*args)`. The function is not called if the cache has its result for this key."""
        if (read, key) not in self.cache:
            self.cache[read, key] = read(*args, **kwargs)
        return cast(T, self.cache[read, key])

    def read(self, key: str, name: str) -> str:
        """Return a field of a hash as it was before this plan. Raises Unavailable."""
        if (key, name) not in self.assumed:
            self.assumed[key, name] = self.cached((key, name), self.store.counted, FailureCounter(key, name)) or ""
        return self.assumed[key, name]

    def write(self, key: str, name: str, value: str) -> None:
        """Change a field when the plan is stored, if its hash exists then. '' deletes the field."""
        if value != self.read(key, name):
            self.counts.append(FailureCounter(key, name, value))

    def read_record(self, key: str, old_key: str, addresses: Sequence[Address], at: float, step: str = "") -> Record:
        """Return the record in a hash. The caller must write it back.

        Without one, the counts of an earlier release move here from `old_key`, as if they were reported at this time.
        """
        if text := self.read(key, RECORD + step):
            return Record.decode(text)
        record = Record()
        for number, address in enumerate(addresses if old_key else ()):
            name = f"{OLD_COUNT}{step}:{number}".removesuffix(":0")
            streak = FailureStreak.parse(self.read(old_key, name))
            if streak.failures:
                record.failures = max(record.failures, streak.failures)
                record.failed_at = at
                # It is not deleted, because ends.lua knows by this field that a task has failed before.
                self.write(old_key, name, "0")
            if streak.reported:
                record.add_report(address, ANY_CAUSE, at)
        return record

    def write_record(self, key: str, record: Record, step: str = "") -> None:
        self.write(key, RECORD + step, record.encode())
