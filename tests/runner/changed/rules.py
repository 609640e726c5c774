"""Chooses tests by the path of a changed file."""

import re
from collections.abc import Collection
from pathlib import PurePosixPath

from tests.runner.plan import ADDED_TRIALS

READERS = {
    r"(common|stage|dts_).*\.py": (
        "tests/house/test_imports.py",
        "tests/house/test_messages.py",
        "tests/house/test_private_parts.py",
        "tests/house/test_stores.py",
        "tests/reference/",
    ),
    r".*\.lua": ("tests/common/store/test_scripts.py", "tests/house/test_hooks.py"),
    r".*\.html": ("tests/stage5/console/test_security.py", "tests/stage5/console/test_translation.py"),
    r".*\.md": (
        "tests/house/test_chinese.py",
        "tests/house/test_documented_names.py",
        "tests/house/test_links.py",
        "tests/reference/",
    ),
    r"docs/.*": (
        "tests/house/test_doc_commands.py",
        "tests/house/test_site.py",
        "tests/stage5/console/test_manual.py",
        "tests/tools/cli/test_docs.py",
    ),
    r"stage5_ops/.*/words/.*": ("tests/stage5/console/test_catalogue.py", "tests/stage5/console/test_translat"),
    r"stage5_ops/console/assets/.*": ("tests/stage5/console/",),
    r"stage5_ops/deploy/.*": ("tests/stage5/deploy/",),
    r"stage5_ops/monitoring/.*": ("tests/stage5/test_monitor",),
    r"stage\w+/tiny.*": ("tests/tools/tiny/",),
    r"stage\w+/lesson/.*": ("tests/tools/demo/",),
    r"dts_tools/course/(stage\d|starters)/.*": ("tests/tools/course/",),
    r"examples/.*": ("tests/stage5/automation/jobs/cli/test_examples.py",),
    r"tests/.*\.py": ("tests/house/test_suite_rules.py",),
    r"(tests/runner|\.ci|\.github)/.*": ("tests/house/runner/",),
    r"pyproject\.toml|uv\.lock|Makefile": ("tests/house/test_packages.py", "tests/house/test_setup.py"),
}
"""Patterns of changed files, and the tests that read them without naming them, by how their paths begin."""


def readers_of(path: str, test_files: Collection[str]) -> set[str]:
    """Return the test files that READERS has for a path, and those that it adds to a check."""
    beginnings = [tests for pattern, tests in READERS.items() if re.fullmatch(pattern, path)]
    beginnings += [trials.tests for trials in ADDED_TRIALS.values() if path.startswith(trials.paths)]
    return {file for file in test_files if any(map(file.startswith, beginnings))}


def nearest(path: str, test_files: Collection[str]) -> set[str]:
    """Return those test files that are in the folder which mirrors a source file, or else in the next one above."""
    package, _, rest = path.partition("/")
    mirrored = PurePosixPath("tests", re.sub(r"^dts_|_\w+$", "", package), rest)
    for folder in mirrored.parents:
        if inside := {file for file in test_files if file.startswith(f"{folder}/")}:
            return inside
    return set()
