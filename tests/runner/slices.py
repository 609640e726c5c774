"""Divides the expensive tests among the slices, so that these have about the same processor time and serial time."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace

from tests.runner.budget import machine_seconds, serial_seconds
from tests.runner.plan import SLICES
from tests.runner.times import Entry

LARGEST_BUNDLE = 20.0
"""The tests of a file share a slice, and so their fixtures, up to this many seconds of the machine or of a lane."""
TOLERANCE = 1.02
"""A slice keeps its tests until it exceeds the average by this factor. A test that moves could miss its turn."""


@dataclass(frozen=True, slots=True)
class Load:
    machine: float = 0.0
    serial: float = 0.0

    def plus(self, entries: Sequence[Entry]) -> Load:
        machine = self.machine + sum(map(machine_seconds, entries))
        serial = self.serial + sum(map(serial_seconds, entries))
        return Load(machine, serial)


def assign_slices(entries: Sequence[Entry], former: Mapping[str, str]) -> list[Entry]:
    """Return the entries with their slices. `former` has the slices that tests had in the last record."""
    total = Load().plus(entries)

    def shares(load: Load) -> tuple[float, float]:
        """Both are 1 for an average slice."""
        return len(SLICES) * load.machine / (total.machine or 1), len(SLICES) * load.serial / (total.serial or 1)

    loads = dict.fromkeys(SLICES, Load())
    assigned = []

    def place(bundle: list[Entry], part: str) -> None:
        loads[part] = loads[part].plus(bundle)
        assigned.extend(replace(entry, part=part) for entry in bundle)

    def imbalance_added(bundle: list[Entry], part: str) -> float:
        before, after = shares(loads[part]), shares(loads[part].plus(bundle))
        return sum(share**2 for share in after) - sum(share**2 for share in before)

    homeless = []
    for bundle in sorted(_bundles(entries, former), key=lambda bundle: -sum(shares(Load().plus(bundle)))):
        part = former.get(bundle[0].name)
        if part and max(shares(loads[part].plus(bundle))) <= TOLERANCE:
            place(bundle, part)
        else:
            homeless.append(bundle)
    for bundle in homeless:
        place(bundle, min(SLICES, key=lambda part: imbalance_added(bundle, part)))
    return assigned


def _bundles(entries: Sequence[Entry], former: Mapping[str, str]) -> Iterator[list[Entry]]:
    """Yield tests of one file that had the same slice."""
    groups = defaultdict(list)
    for entry in sorted(entries, key=lambda entry: entry.name):
        groups[entry.file, former.get(entry.name)].append(entry)
    for group in groups.values():
        bundle: list[Entry] = []
        for entry in group:
            load = Load().plus([*bundle, entry])
            if bundle and max(load.machine, load.serial) > LARGEST_BUNDLE:
                yield bundle
                bundle = []
            bundle.append(entry)
        yield bundle
