"""The results of a benchmark: measurements with their baselines (floors), and the ratio between them."""

import math
from collections.abc import Iterable, Sequence
from dataclasses import dataclass, field
from statistics import median
from typing import Any

RATE, TIME, LOAD = "tasks/s", "ms", "% of a core"
SERVER, ENGINE = "server", "engine"
GROUPS = {
    SERVER: "dts server with its defaults, through the API",
    ENGINE: "The engine: no archive, and nothing is synced to disk",
}
"""The groups of measurements, with their headings."""
QUIET = 0.35
"""How many cores other programs may use. Results are marked if they used more."""
IN_MEMORY = "The server's data was in memory (tmpfs), where a sync costs nothing. Set TMPDIR to a folder on a disk."


@dataclass(frozen=True, slots=True)
class Reading:
    """One measurement of dts, and that of the floor right before or after it."""

    figure: str
    value: float
    floor: float
    samples: tuple[float, ...] = ()
    """The single times from which `value` was computed, if any."""


@dataclass(frozen=True, slots=True)
class Series:
    """The results of all rounds for one figure."""

    values: tuple[float, ...]

    @property
    def median(self) -> float:
        return median(self.values)

    @property
    def low(self) -> float:
        return min(self.values)

    @property
    def high(self) -> float:
        return max(self.values)

    def record(self) -> dict[str, Any]:
        return {"median": self.median, "low": self.low, "high": self.high, "runs": list(self.values)}


@dataclass(frozen=True, slots=True)
class Measurement:
    """One line of the table. For a rate, the floor is the highest possible value; for a time, the lowest."""

    id: str
    section: str
    title: str
    floor_title: str
    unit: str
    dts: Series
    floor: Series
    others: float
    """How many cores other programs used meanwhile, in the worst round."""
    samples: tuple[float, ...] = ()
    group: str = ENGINE

    @property
    def ratio(self) -> float:
        """The result of dts divided by the floor."""
        return self.dts.median / self.floor.median if self.floor.median else math.inf

    @property
    def quiet(self) -> bool:
        return self.others <= QUIET

    def record(self) -> dict[str, Any]:
        """Return the figure as a JSON object."""
        return {
            "id": self.id,
            "group": self.group,
            "section": self.section,
            "title": self.title,
            "unit": self.unit,
            "dts": self.dts.record(),
            "floor": {"title": self.floor_title, **self.floor.record()},
            "ratio": self.ratio,
            "othersCores": self.others,
            "quiet": self.quiet,
        }


@dataclass(frozen=True, slots=True)
class BenchmarkReport:
    """The results of one run of `dts bench`, and the machine."""

    machine: dict[str, str]
    rounds: int
    figures: Sequence[Measurement] = field(default_factory=list)

    @property
    def noisy(self) -> list[str]:
        """The ids of measurements that were made while other programs kept the machine busy."""
        return [figure.id for figure in self.figures if not figure.quiet]

    @property
    def in_memory(self) -> bool:
        """Whether a server was measured without a disk."""
        return self.machine.get("fileSystem") == "tmpfs" and any(figure.group == SERVER for figure in self.figures)

    @property
    def groups(self) -> dict[str, list[Measurement]]:
        """The measurements under the heading of each group that has any."""
        found = {title: [figure for figure in self.figures if figure.group == group] for group, title in GROUPS.items()}
        return {title: figures for title, figures in found.items() if figures}

    def record(self) -> dict[str, Any]:
        """Return the sheet as a JSON object."""
        return {
            "schema": 1,
            "machine": self.machine,
            "rounds": self.rounds,
            "quiet": not self.noisy,
            "figures": [figure.record() for figure in self.figures],
        }


def quantile(values: Iterable[float], share: float) -> float:
    """Return the smallest value that at least `share` (0 to 1) of the values don't exceed."""
    ordered = sorted(values)
    return ordered[min(len(ordered) - 1, max(0, math.ceil(share * len(ordered)) - 1))]


def number(value: float) -> str:
    """Format a number with at least three significant digits: 12,345 · 98.7 · 1.23 · 0.045."""
    if value == 0 or not math.isfinite(value):
        return f"{value:g}"
    digits = max(0, 2 - math.floor(math.log10(abs(value))))
    return f"{value:,.{digits}f}"
