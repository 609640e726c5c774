"""A pytest plug-in that runs some parts of the tests, like `--parts=cheap,core,3`, or the tests that a file lists."""

import functools
from collections.abc import Collection
from pathlib import Path

import pytest

from tests.runner.plan import ADDED_TRIALS, CHEAP, CORE, CORE_TRIALS, QUICK, REPEATED, SLICES
from tests.runner.quick import is_long
from tests.runner.times import file_of, read_record

PARTS = (QUICK, CHEAP, CORE, *SLICES, *ADDED_TRIALS)


def part_of(test: str, *, long: bool) -> str:
    """Return the one part that a test belongs to. A long test that is not recorded as expensive is cheap."""
    if not long:
        return QUICK
    if test in CORE_TRIALS:
        return CORE
    entry = read_record().own_entry(test)
    return entry.part if entry else CHEAP


def is_in(parts: Collection[str], test: str, own_part: str) -> bool:
    """Return whether a run of these parts includes a test."""
    if own_part in parts:
        return True
    if own_part == QUICK:
        return CHEAP in parts and test.startswith(REPEATED)
    return own_part in SLICES and test.startswith(_added_tests(parts))


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--parts", type=_parse_parts, metavar="PART,…", help=f"run only some of {', '.join(PARTS)}")
    parser.addoption("--listed", type=_read_list, metavar="FILE", help="run only what `make test-changed` has listed")


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Save the time to import a file that has no chosen test."""
    files = _chosen_files(config)
    if files is None or not collection_path.match("test_*.py"):
        return None
    return None if collection_path.relative_to(config.rootpath).as_posix() in files else True


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    chosen = items
    if parts := config.option.parts:
        chosen = [item for item in chosen if is_in(parts, item.nodeid, part_of(item.nodeid, long=is_long(item)))]
    if (positions := config.option.listed) is not None:
        chosen = [item for item in chosen if _listed_name(item) in positions]
        chosen.sort(key=lambda item: positions[_listed_name(item)])
    kept = set(chosen)
    config.hook.pytest_deselected(items=[item for item in items if item not in kept])
    items[:] = chosen


@functools.cache
def _chosen_files(config: pytest.Config) -> set[str] | None:
    """Return None if any file can have a chosen test."""
    if config.option.listed is not None:
        return set(map(file_of, config.option.listed))
    parts = config.option.parts
    if not parts or {QUICK, CHEAP}.intersection(parts):
        return None
    files = {entry.file for entry in read_record().entries if is_in(parts, entry.name, entry.part)}
    return files.union(map(file_of, CORE_TRIALS))


def _listed_name(item: pytest.Item) -> str:
    """A list names a test of a slice or a core trial by its id, and all other tests of a file by its path."""
    is_trial = part_of(item.nodeid, long=is_long(item)) not in (QUICK, CHEAP)
    return item.nodeid if is_trial else file_of(item.nodeid)


def _added_tests(parts: Collection[str]) -> tuple[str, ...]:
    return tuple(test for name, trials in ADDED_TRIALS.items() if name in parts for test in trials.tests)


def _parse_parts(text: str) -> list[str]:
    parts = text.split(",")
    if unknown := set(parts).difference(PARTS):
        raise pytest.UsageError(f"--parts: there is no part {min(unknown)!r}; choose among {', '.join(PARTS)}")
    return parts


def _read_list(path: str) -> dict[str, int]:
    """Return the position of each name in a file."""
    if not Path(path).is_file():
        raise pytest.UsageError(f"--listed: there is no file {path}; `make test-changed` writes it")
    return {name: position for position, name in enumerate(Path(path).read_text().splitlines())}
