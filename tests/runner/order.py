"""A pytest plug-in that tells xdist which tests run on one worker, and in which order."""

from collections import defaultdict

import pytest

from tests.runner.plan import IDLE_LANES
from tests.runner.quick import is_long
from tests.runner.timed import cores, has_priority, is_timed, phase
from tests.runner.times import file_of, read_record

Unit = list[pytest.Item]
"""Tests that one worker runs in a row."""
SHARED_FIXTURES = {"ensemble", "plain_topics", "shared_site", "shared_browser"}
"""All tests with one of these fixtures are a unit."""


def module_fixtures(item: pytest.Item) -> list[str]:
    """Return the names of the fixtures that a test shares with others of its file."""
    fixtures = item._fixtureinfo.name2fixturedefs
    return sorted(name for name, definitions in fixtures.items() if definitions[-1].scope == "module")


def pytest_configure(config: pytest.Config) -> None:
    config.option.loadscopereorder = False


@pytest.hookimpl(trylast=True)
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Order the units by phase, then the longest first. Those of `--listed` have their order already."""
    if not (worker := getattr(config, "workerinput", None)):
        return
    units: defaultdict[str, Unit] = defaultdict(list)
    for item in items:
        units[_unit_name(item)].append(item)
    _merge_into_lanes(units)
    for name, unit in units.items():
        for item in unit:
            item.add_marker(pytest.mark.xdist_group(name))
    ordered = list(units.values())
    if config.option.listed is None:
        ordered.sort(key=_seconds_of, reverse=True)
    ordered.sort(key=_phase_of)
    items[:] = [item for unit in _short_ones_second(ordered, worker["workercount"]) for item in unit]


def _unit_name(item: pytest.Item) -> str:
    if shared := SHARED_FIXTURES.intersection(item.fixturenames):
        return min(shared)
    entry = read_record().entry(item)
    is_known_as_cheap = not is_long(item) or (entry and not entry.is_one_test)
    if is_known_as_cheap or module_fixtures(item):
        return file_of(item.nodeid) + "-timed" * is_timed(item)
    return item.nodeid


def _merge_into_lanes(units: dict[str, Unit]) -> None:
    """Merge the units whose tests get the processor first into a few, so that they don't take it from each other.

    Every two cores get one lane for units that work, and IDLE_LANES for those that mostly wait.
    """
    names = [name for name, unit in units.items() if any(map(has_priority, unit)) and _phase_of(unit) < 0]
    pairs_of_cores = max(1, cores() // 2)
    busy_lanes: list[Unit] = [[] for _ in range(pairs_of_cores)]
    idle_lanes: list[Unit] = [[] for _ in range(pairs_of_cores * IDLE_LANES)]
    for name in sorted(names, key=lambda name: (_mostly_waits(units[name]), -_seconds_of(units[name]))):
        unit = units.pop(name)
        lanes = busy_lanes + idle_lanes if _mostly_waits(unit) else busy_lanes
        min(lanes, key=_seconds_of).extend(unit)
    units.update({f"timed-{number}": lane for number, lane in enumerate(busy_lanes + idle_lanes) if lane})


def _short_ones_second(ordered: list[Unit], workers: int) -> list[Unit]:
    """Each worker gets two units at the start. Without this, the second longest ones would wait for the longest."""
    first, later = ordered[:workers], ordered[workers:]
    shortest = sorted((unit for unit in later if _phase_of(unit) <= 0), key=_seconds_of)[:workers]
    return first + shortest + [unit for unit in later if unit not in shortest]


def _phase_of(unit: Unit) -> int:
    """A unit runs last if one of its tests must, and otherwise as early as its earliest test."""
    phases = set(map(phase, unit))
    return 1 if 1 in phases else min(phases)


def _seconds_of(unit: Unit) -> float:
    return sum(map(read_record().expected_seconds, unit))


def _mostly_waits(unit: Unit) -> bool:
    entries = map(read_record().entry, unit)
    return all(entry and entry.mostly_waits for entry in entries)
