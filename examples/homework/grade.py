"""Grades the assignments of README.md. Run it in your clone: `python -m examples.homework.grade class/*`."""

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import click

from common.text.decoding import decode_text
from dts_tools.course.output_limit import MEGABYTES, MOST_BYTES
from dts_tools.course.sandboxed import SandboxedChecks, require_sandbox
from dts_tools.demo.engine.texts import language_of, load
from dts_tools.output.console import one_line

CLONE = Path(__file__).parents[2]
HOMEWORK = Path("examples/homework")
HANDED_IN = {"shards": "shards.py", "transfer": "transfer.py", "retry_within": "field.patch"}
"""The patch comes last, so that a mistake in it costs no points of the other two."""
MINUTES = 5
"""The time limit for the tests of one assignment."""
_IN_FOLDER = ("/bin/sh", "-c", 'cd "$0" && exec "$@"')
_PYTEST = (sys.executable, "-m", "pytest", "--tb=short", "--capture=no", "--color=no", "-pno:cacheprovider")
_SUMMARY = re.compile(r"^(\d+ \w+(?:, \d+ \w+)*) in [\d.]+s", re.MULTILINE)
_CAUSE = re.compile(r"^E +(\S.*)", re.MULTILINE)


@click.command()
@click.argument("folders", nargs=-1, required=True, type=click.Path(exists=True, file_okay=False, path_type=Path))
@click.option("--no-sandbox", is_flag=True, help="Run the students' code with all your rights.")
def main(folders: tuple[Path, ...], no_sandbox: bool) -> None:
    """Run the clone's tests on the files that students have handed in, one folder for each student."""
    sandbox = None if no_sandbox else require_sandbox(folders, load("dts_tools.course", language_of()))
    for folder in folders:
        for assignment, result in grade(folder, sandbox):
            click.echo(one_line(f"{folder} {assignment}: {' '.join(result.split())}"))


def grade(folder: Path, sandbox: SandboxedChecks | None) -> Iterator[tuple[str, str]]:
    """Yield each assignment with its result. Students can change their tests, so those of the clone are used."""
    with tempfile.TemporaryDirectory(prefix="dts-homework-") as name:
        copy = Path(name).resolve()
        subprocess.run(["git", "checkout-index", "--all", f"--prefix={copy}/"], cwd=CLONE, check=True)
        for assignment, file_name in HANDED_IN.items():
            problem = _add_to_copy(folder / file_name, copy)
            yield assignment, problem or _run_tests(assignment, copy, sandbox)


def _add_to_copy(file: Path, copy: Path) -> str:
    """Return why the file can't be used, or ''."""
    if file.is_symlink() or not file.is_file():
        return f"{file.name} is missing"
    if file.suffix == ".py":
        shutil.copyfile(file, copy / HOMEWORK / file.name)
        return ""
    try:
        patch = decode_text(file.read_bytes(), file.name).replace("\r\n", "\n")
    except ValueError as error:
        return str(error)
    command = ["git", "apply", "--include=common/*"]
    applied = subprocess.run(command, input=patch, cwd=copy, capture_output=True, encoding="utf-8", check=False)
    return f"{file.name} does not apply: {applied.stderr[:300]}" if applied.returncode else ""


def _run_tests(assignment: str, copy: Path, sandbox: SandboxedChecks | None) -> str:
    prefix = sandbox.prefix(copy) if sandbox else ()
    with subprocess.Popen(
        [*prefix, *_IN_FOLDER, str(copy), *_PYTEST, str(HOMEWORK / f"test_{assignment}.py")],
        env=sandbox.environment if sandbox else None,
        cwd="/",
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        start_new_session=True,
    ) as tests:
        deadline = time.monotonic() + MINUTES * 60
        time_limit = threading.Timer(MINUTES * 60, _kill, [tests])
        time_limit.start()
        try:
            printed = tests.stdout.read(MOST_BYTES + 1) if tests.stdout else b""
        finally:
            time_limit.cancel()
            _kill(tests)
    if len(printed) > MOST_BYTES:
        return f"stopped, because it has printed more than {MEGABYTES} MB"
    if time.monotonic() >= deadline:
        return f"stopped after {MINUTES} minutes"
    return _result(printed[-10_000:].decode(errors="replace"))


def _result(printed: str) -> str:
    """Return the counts of pytest. If the tests could not even run, the cause may be on this machine, so add it."""
    summaries = _SUMMARY.findall(printed)
    if not summaries:
        return f"the tests gave no result: {printed[-300:]}"
    causes = _CAUSE.findall(printed) if "error" in summaries[-1] else []
    return f"{summaries[-1]} ({causes[-1][:300]})" if causes else summaries[-1]


def _kill(tests: "subprocess.Popen[bytes]") -> None:
    with suppress(ProcessLookupError):
        os.killpg(tests.pid, signal.SIGKILL)


if __name__ == "__main__":
    main()
