"""The archive works with SQLite 3.34, which RHEL 9 has."""

import os
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import psutil
import pytest

from dts_tools.lab.errors import MissingServer
from tests.support.needs import skip_or_fail

LIBRARY = Path.home() / ".cache/dts/sqlite-3.34/lib"
TESTS = ("tests/stage5/history/archive/sql", "tests/stage5/history/log_search/test_text_search.py")
LOAD = "import sqlite3, sys; assert sqlite3.sqlite_version == '3.34.0'"


def python(code: str, *words: str) -> subprocess.CompletedProcess[str]:
    # Python's module also names two functions of a newer SQLite, which dts never calls. Its own library has those.
    import_module("sqlite3")
    own = [part.path for part in psutil.Process().memory_maps() if "libsqlite3" in part.path]
    libraries = ":".join([str(LIBRARY / "libsqlite3.so.0"), *own])
    environment = {"PATH": os.environ["PATH"], "LD_PRELOAD": libraries, "PYTHONDONTWRITEBYTECODE": "1"}
    command, root = [sys.executable, "-c", code, *words], Path(__file__).parents[5]
    return subprocess.run(command, cwd=root, env=environment, capture_output=True, text=True, check=False)


@pytest.mark.long
@pytest.mark.timeout(600)
def test_the_tests_of_the_database_pass_with_the_oldest_sqlite(tmp_path: Path) -> None:
    if python(LOAD).returncode:
        skip_or_fail(MissingServer(f"this Python can't load SQLite 3.34 from {LIBRARY}; .ci/run installs both"))
    options = "-qx", "-m", "not long and not timed", "-p", "no:cacheprovider", f"--basetemp={tmp_path}/inner"
    done = python(f"{LOAD}; import pytest; sys.exit(pytest.main())", *options, *TESTS)
    assert done.returncode == 0, done.stdout[-4000:] + done.stderr[-2000:]
