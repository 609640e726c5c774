"""`make record`: renews the records of what tests cost, and of the functions that they reach.

    python -m tests.runner.record                    runs the test files that the records lack
    python -m tests.runner.record PATH …             runs the test files in these paths
    python -m tests.runner.record --from FOLDER      runs none, and takes the measurements of `.ci/run all`

A test file is renewed only if all its tests have passed. The others keep their lines.
"""

import shutil
import statistics
import subprocess
import sys
from argparse import ArgumentParser
from collections import Counter, defaultdict
from collections.abc import Collection, Iterator, Mapping
from pathlib import Path

from tests.runner import budget
from tests.runner.measuring import Measurement, read_measurements
from tests.runner.plan import (
    CHEAP,
    CHEAP_BELOW,
    CORE,
    CORE_TRIALS,
    CORES,
    QUICK,
    REFERENCE_SECONDS,
    ROOT,
    SLICE,
    SLICES,
)
from tests.runner.reach.record import REACH, read_logs, read_reach
from tests.runner.slices import assign_slices
from tests.runner.times import RECORD, Entry, Record, file_of, read_record

MEASURED = ROOT / "build/record"
ByFile = Mapping[str, list[Measurement]]


def scale_of(measured: ByFile) -> float:
    """Return how many times slower the reference machine is. It is a median, so an edit of one file changes little."""
    ratios = []
    for file, reference in REFERENCE_SECONDS.items():
        ratios.append(reference / sum(test.processor for test in measured[file] if not test.is_long))
    return statistics.median(ratios)


def renewed(record: Record, measured: ByFile, scale: float) -> Record:
    """Return the record with new entries for the measured files."""
    entries = [entry for entry in record.entries if entry.file not in measured]
    for file, tests in measured.items():
        entries.extend(_entries_of_file(file, tests, scale))
    former = {entry.name: entry.part for entry in record.entries if entry.part in SLICES}
    expensive = [entry for entry in entries if budget.row_of(entry.part) == SLICE]
    others = [entry for entry in entries if budget.row_of(entry.part) != SLICE]
    return Record(others + assign_slices(expensive, former))


def _entries_of_file(file: str, tests: list[Measurement], scale: float) -> Iterator[Entry]:
    sharing = defaultdict(list)
    for test in tests:
        entry = _scaled(test, scale)
        if entry.part == QUICK or (entry.part, entry.kind) == (CHEAP, "plain"):
            sharing[entry.part].append(entry)
        else:
            yield entry
    for part, entries in sharing.items():
        wall = sum(entry.wall for entry in entries)
        processor = sum(entry.processor for entry in entries)
        yield Entry(file, part, wall, processor, tests=len(entries))


def _scaled(test: Measurement, scale: float) -> Entry:
    """Work takes longer on a slower machine, but waiting does not."""
    processor = test.processor * scale
    busy_cores = CORES if test.kind == "alone" else 1
    working = min(test.processor / busy_cores, test.wall)
    wall = test.wall + working * (scale - 1)
    return Entry(test.test, _part(test, processor), wall, processor, kind=test.kind)


def _part(test: Measurement, processor: float) -> str:
    if not test.is_long:
        return QUICK
    if test.test in CORE_TRIALS:
        return CORE
    return CHEAP if processor < CHEAP_BELOW and test.kind != "alone" else SLICE


def whole_files(measured: Mapping[str, Measurement], existing: Collection[str]) -> dict[str, list[Measurement]]:
    """Return the measurements of the files whose `existing` tests have all passed.

    They are counted, because the ids of some tests depend on the kind of Redis or on the project's path.
    """
    sizes = Counter(map(file_of, existing))
    passed = defaultdict(list)
    for test in measured.values():
        if test.passed:
            passed[file_of(test.test)].append(test)
    return {file: tests for file, tests in passed.items() if len(tests) == sizes[file]}


def _collect(files: Collection[str]) -> list[str]:
    command = [sys.executable, "-m", "pytest", "--collect-only", *sorted(files)]
    listed = subprocess.run(command, cwd=ROOT, capture_output=True, text=True, check=False)
    if listed.returncode:
        sys.exit(f"pytest can't collect the tests:\n{listed.stdout}{listed.stderr}")
    return [line for line in listed.stdout.splitlines() if file_of(line) in files]


def measure(files: Collection[str], folder: Path) -> None:
    """Run these test files, and those by which the times are scaled."""
    shutil.rmtree(folder, ignore_errors=True)
    options = ["-n", "auto", "--dist", "loadgroup", f"--times={folder / 'times.jsonl'}", f"--reach={folder / 'reach'}"]
    command = [sys.executable, "-m", "pytest", *options, *sorted({*files, *REFERENCE_SECONDS})]
    subprocess.run(command, cwd=ROOT, check=False)


def renew(folder: Path, files: Collection[str]) -> None:
    """Renew the lines of these test files from a measured run, and drop those of deleted files."""
    if not ((folder / "times.jsonl").is_file() and (folder / "reach").is_dir()):
        sys.exit(f"Nothing was recorded, because {folder} has no measured tests.")
    passed = whole_files(read_measurements(folder / "times.jsonl"), _collect({*files, *REFERENCE_SECONDS}))
    if missing := REFERENCE_SECONDS.keys() - passed.keys():
        sys.exit(f"Nothing was recorded. The times are scaled by {min(missing)}, and not all its tests have passed.")
    scale = scale_of(passed)
    measured = {file: tests for file, tests in passed.items() if file in files}

    existing = budget.test_files()
    record = renewed(Record(entry for entry in read_record().entries if entry.file in existing), measured, scale)
    record.write(RECORD)
    read_reach().renewed(read_logs(folder / "reach", measured), existing).write(REACH)

    lines = [
        f"Test files recorded: {len(measured)}. The reference machine takes {scale:.2f} times as long as this one."
    ]
    lines.append(budget.table(budget.with_unrecorded(record, existing)))
    sys.stdout.write("\n".join(lines) + "\n")
    if left_out := sorted(set(files) - measured.keys()):
        sys.exit("Not recorded, because a test has failed, was skipped or did not run:\n  " + "\n  ".join(left_out))


def _files_in(path: Path, test_files: Collection[str]) -> list[str]:
    files = [file for file in test_files if (ROOT / file).is_relative_to(path.resolve())]
    return files or sys.exit(f"{path} is neither a test file nor a folder with one. Only whole files are recorded.")


def main() -> None:
    parser = ArgumentParser(prog="make record", description="Record what tests cost, and which functions they reach.")
    source = parser.add_mutually_exclusive_group()
    source.add_argument(
        "paths", nargs="*", type=Path, default=[], help="test files or folders; by default the new ones"
    )
    source.add_argument("--from", dest="folder", type=Path, help="the folder that `.ci/run all` has filled")
    arguments = parser.parse_args()
    existing = budget.test_files()
    if arguments.folder:
        renew(arguments.folder, existing)
        return
    files = {file for path in arguments.paths for file in _files_in(path, existing)}
    files = files or existing - read_record().files.intersection(read_reach().test_files)
    measure(files, MEASURED)
    renew(MEASURED, files)


if __name__ == "__main__":
    main()
