"""`make test-changed`: runs the tests that reach what you have changed, the cheapest first.

Further arguments go to pytest.
"""

import subprocess
import sys
from argparse import ArgumentParser, Namespace
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.runner.budget import with_unrecorded
from tests.runner.changed.choice import Choice, in_order, seconds_of, split
from tests.runner.changed.definitions import changed_names, definitions_in
from tests.runner.changed.finder import Finder
from tests.runner.changed.rules import nearest, readers_of
from tests.runner.changed.sources import Place, Sources
from tests.runner.git import GitError, changed_paths, committed_paths, git, present_paths
from tests.runner.plan import ROOT
from tests.runner.reach.record import read_reach
from tests.runner.times import file_of, read_record

CHOSEN, REST = Path("build/changed/chosen.txt"), Path("build/changed/rest.txt")
RUNNER = "tests/runner/"
"""Every test reaches this code and these records. Only those of rules.py check them."""
MAX_LINES = 12
MAX_FAILURES = 10
ONE_PROCESS_BELOW = 10
"""For tests with fewer seconds of wall time, workers would take longer to start than they save."""


def changed_places(paths: list[str], commit: str, sources: Sources) -> Iterator[Place]:
    committed = committed_paths(ROOT, commit)
    for path in paths:
        if path.startswith(RUNNER):
            continue
        if path.endswith(".py"):
            old = definitions_in(git(ROOT, "show", f"{commit}:{path}") if path in committed else b"", path)
            yield from (Place(path, name) for name in changed_names(old, sources.definitions(path)))
        else:
            yield Place(path)


def tests_of_changes(since: str) -> tuple[list[set[str]], set[str]]:
    """Print what has changed. Returns the test files for each change, and all test files."""
    commit = git(ROOT, "merge-base", since, "HEAD").decode().strip()
    if not (paths := changed_paths(ROOT, commit)):
        sys.exit(
            f"Nothing has changed since {since}. To test commits, name an earlier one: make test-changed SINCE=HEAD~1"
        )
    say(f"Files changed since {since}: {len(paths)}")
    sources = Sources(ROOT, present_paths(ROOT))
    reach = read_reach()
    finder = Finder(sources, reach)
    reaching = {place: finder.tests_of(place) for place in changed_places(paths, commit, sources)}
    readers = {path: readers_of(path, finder.test_files) for path in paths}
    unrecorded = finder.test_files.difference(reach.test_files)

    _say_some([f"{place}: {_count(tests)}" for place, tests in sorted(reaching.items(), key=lambda pair: len(pair[1]))])
    say(f"Chosen by the paths of these files: {_count(set().union(*readers.values()))}.")
    if unrecorded:
        say(f"Not recorded yet, and so always chosen: {_count(unrecorded)}. `make record` adds them.")
    # The tests beside a change are the likeliest to notice it, so they get a turn of their own.
    beside = [nearest(place.path, tests) for place, tests in reaching.items()]
    return [*reaching.values(), *beside, *readers.values(), unrecorded], finder.test_files


def run(chosen: list[Choice], words: list[str]) -> int:
    workers = "0" if sum(choice.wall for choice in chosen) < ONE_PROCESS_BELOW else "auto"
    options = [f"--listed={CHOSEN}", "-n", workers, "--dist", "loadgroup", f"--maxfail={MAX_FAILURES}"]
    done = subprocess.run([sys.executable, "-m", "pytest", *options, *words], cwd=ROOT, check=False)
    return 0 if done.returncode == pytest.ExitCode.NO_TESTS_COLLECTED else done.returncode


def say(line: str) -> None:
    sys.stdout.write(line + "\n")
    sys.stdout.flush()


def _say_some(lines: list[str]) -> None:
    for line in lines[:MAX_LINES]:
        say(f"  {line}")
    if len(lines) > MAX_LINES:
        say(f"  and {len(lines) - MAX_LINES} more")


def _count(files: set[str]) -> str:
    return {0: "no test file", 1: "1 test file"}.get(len(files), f"{len(files)} test files")


def _describe(choices: list[Choice]) -> str:
    return f"{_count({file_of(choice.name) for choice in choices})}, about {seconds_of(choices) / 60:.1f} minutes"


def _write(file: Path, choices: list[Choice]) -> None:
    (ROOT / file).parent.mkdir(parents=True, exist_ok=True)
    (ROOT / file).write_text("".join(f"{choice.name}\n" for choice in choices))


def _parse_arguments() -> tuple[Namespace, list[str]]:
    parser = ArgumentParser(
        usage="make test-changed [SINCE=COMMIT] [MINUTES=NUMBER]", allow_abbrev=False, add_help=False
    )
    parser.add_argument("--since", default="HEAD")
    parser.add_argument("--minutes", type=float, default=5)
    return parser.parse_known_args()


def main() -> int:
    arguments, words = _parse_arguments()
    try:
        changes, test_files = tests_of_changes(arguments.since)
    except GitError as error:
        sys.exit(f"make test-changed needs a git clone and one of its commits, but {error}")
    except SyntaxError as error:
        sys.exit(f"{error.filename}:{error.lineno}: {error.msg}")
    chosen, rest = split(in_order(changes, with_unrecorded(read_record(), test_files)), 60 * arguments.minutes)
    _write(CHOSEN, chosen)
    _write(REST, rest)
    code = 0
    if chosen:
        say(f"Running tests of {_describe(chosen)} on a slow machine. {CHOSEN} lists them.")
        code = run(chosen, words)
    if rest:
        say(f"Further tests of {_describe(rest)}, also reach these changes:\n  make test-all ARGS=--listed={REST}")
    return code


if __name__ == "__main__":
    sys.exit(main())
