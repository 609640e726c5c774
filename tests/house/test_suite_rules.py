"""Quick tests stay in `make test`, and new tests share code through support modules."""

import re
from pathlib import Path

from tests.runner.times import read_record
from tests.support.doc_pages import ROOT

QUICK_SECONDS_PER_CASE = 0.05
"""Far below the second of a long test, so that a record from a faster machine does not fail the check."""
MARKS_FILE_AS_LONG = re.compile(r"^pytestmark = \[?\s*pytest\.mark\.long\b", re.MULTILINE)

KNOWN_IMPORTERS = Path(__file__).with_name("importers_of_tests.txt")
IMPORTS_TEST_FILE = re.compile(
    r"""^[ ]*(from|import)[ ]tests\b
    (
        [\w.]*\.test_                               # from tests.a.test_b import c
        | [\w.]*[ ]import[ ](.*|\([^)]*)\btest_     # from tests.a import test_b, also in parentheses
    )""",
    re.MULTILINE | re.VERBOSE,
)


def files_with(pattern: re.Pattern[str], folder: str) -> set[str]:
    files = (ROOT / folder).rglob("*.py")
    return {file.relative_to(ROOT).as_posix() for file in files if pattern.search(file.read_text())}


def known_importers() -> set[str]:
    return {line for line in KNOWN_IMPORTERS.read_text().splitlines() if not line.startswith("#")}


def test_no_quick_file_of_the_client_or_the_tools_is_marked_long() -> None:
    marked = files_with(MARKS_FILE_AS_LONG, "tests/client") | files_with(MARKS_FILE_AS_LONG, "tests/tools")
    entries = read_record().entries
    slower = {entry.file for entry in entries if entry.wall >= QUICK_SECONDS_PER_CASE * entry.tests}
    quick = read_record().files - slower
    wrong = sorted(marked & quick)
    assert not wrong, (
        f"By tests/runner/times.txt, these files are quick: {', '.join(wrong)}. Remove `long` from their "
        "`pytestmark`, and put it only on tests that take more than a second. If a test needs a program, use `needs`"
    )


def test_no_further_file_imports_a_test_file() -> None:
    new = sorted(files_with(IMPORTS_TEST_FILE, "tests") - known_importers())
    assert not new, (
        f"These files import a test file: {', '.join(new)}. Move the shared code to a module whose name does not "
        "begin with test_, beside the tests or in tests/support/, and import it from there"
    )


def test_a_file_that_stops_importing_test_files_leaves_the_list() -> None:
    outdated = sorted(known_importers() - files_with(IMPORTS_TEST_FILE, "tests"))
    assert not outdated, f"Remove these lines from {KNOWN_IMPORTERS.relative_to(ROOT)}: {', '.join(outdated)}"
