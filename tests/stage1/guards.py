"""Switches each protection off, one at a time. At least one test must fail then.

python -m tests.stage1.guards          or with words from their names, to try only these
"""

import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import click

from dts_tools.output.console import print_table

ROOT = Path(__file__).parents[2]
COPIED = ("common", "dts_client", "dts_start", "dts_tools", "stage*_*", "tests", "docs", "*.md", "pyproject.toml")
CRASH_POINTS = "tests/stage1/test_crash_points.py::test_a_crash_loses_no_task_and_causes_no_overlap"


@dataclass(frozen=True, slots=True)
class Guard:
    """A protection: its file, the code to replace, the replacement, and the tests of which at least one must fail."""

    name: str
    file: str
    lines: tuple[tuple[str, str], ...]
    tests: tuple[str, ...]

    def switch_off(self, root: Path) -> None:
        """Replace the code. Raises ValueError if the file does not contain it exactly once."""
        path = root / self.file
        text = path.read_text()
        for old, new in self.lines:
            if text.count(old) != 1:
                raise ValueError(f"{self.name}: {old!r} occurs {text.count(old)} times in {self.file}")
            text = text.replace(old, new)
        path.write_text(text)


def tested_by(tests: str, *checks: tuple[str, str, str, str]) -> list[Guard]:
    """Each check is its name, its file, its code, and what replaces that."""
    return [Guard(name, file, ((old, new),), (f"tests/{tests}",)) for name, file, old, new in checks]


def _crashing(*points: str) -> tuple[str, ...]:
    return tuple(f"{CRASH_POINTS}[{point}]" for point in points)


GUARDS = (
    Guard(
        "a result is on disk before it is sent",
        "stage1_mvp/agent/safety/spooler.py",
        (("self._write_to_disk(results)", "pass"),),
        _crashing("kill-end-spooled"),
    ),
    Guard(
        "a new boot reports the results on disk",
        "stage1_mvp/agent/safety/work_directory.py",
        (("            self._spool.replay(self._report)\n", ""),),
        _crashing("kill-end-spooled", "freeze-end-reported"),
    ),
    Guard(
        "tasks of an earlier boot are taken back",
        "stage1_mvp/agent/scans.py",
        (("if task.boot != self._boot_id", "if False"),),
        _crashing("kill-output-read"),
    ),
    Guard(
        "started tasks are found if the answer was lost",
        "stage1_mvp/agent/inbox.py",
        (("            self._recover_lost_grants()\n", ""),),
        _crashing("lose-start-granted"),
    ),
    Guard(
        "unsettled messages are delivered again",
        "common/queues/redis/list.py",
        (("for message_id, body in in_flight.items())", "for message_id, body in ())"),),
        _crashing("kill-push-received"),
    ),
    Guard(
        "a repeated message creates no second task",
        "common/store/scripts/submit.lua",
        (("if redis.call('EXISTS', task.key) == 1 then", "if false then"),),
        _crashing("kill-push-stored", "lose-push-stored"),
    ),
    Guard(
        "a result is stored once",
        "common/store/scripts/report.lua",
        (
            ("elseif task.reported == result.attempt and is_own_attempt then", "elseif false then"),
            ("elseif Status.final[task.status] then", "elseif false then"),
            (
                "task.status ~= 'RUNNING' and (result.ms_since_start == '' or not Status.startable[task.status])",
                "false",
            ),
        ),
        _crashing("kill-end-reported", "lose-end-reported"),
    ),
    Guard(
        "only the current attempt and boot may report",
        "common/store/scripts/report.lua",
        (
            ("elseif task.attempt ~= result.attempt then", "elseif false then"),
            ("elseif not is_own_attempt then", "elseif false then"),
        ),
        (
            "tests/stage1/test_killed.py::test_a_frozen_agent_is_replaced_and_ends_itself_when_it_resumes",
            "tests/common/store/test_verbs.py",
        ),
    ),
    Guard(
        "a claim needs the lease",
        "common/store/scripts/claim.lua",
        (("if redis.call('HGET', lease, 'boot') ~= boot then", "if false then"),),
        ("tests/common/store/test_leases.py", "tests/common/store/test_verbs.py", "tests/common/store/test_model.py"),
    ),
    Guard(
        "the fence ends a frozen agent's tasks before its lease ends",
        "stage1_mvp/agent/safety/fence.py",
        (("elif time.monotonic() >= deadline:", "elif False:"),),
        _crashing("freeze-output-read"),
    ),
    Guard(
        "the fence ends a killed agent's tasks",
        "stage1_mvp/agent/safety/fence.py",
        (("proof = kill_descendants(known_children)", "proof = TerminationProof(TERMINATION_MEANS, certain=True)"),),
        _crashing("kill-output-read"),
    ),
    Guard(
        "an agent that can't renew its lease ends its tasks by itself",
        "stage1_mvp/agent/safety/lease.py",
        (("if too_late and not self._may_run_without_lease():", "if False:"),),
        ("tests/stage2/test_registration_and_lease.py", "tests/stage1/test_fence.py"),
    ),
    Guard(
        "reuse: a call ends only when its worker is the last process",
        "common/executors/reuse/runner.py",
        ((" and worker.is_alone()", ""),),
        ("tests/common/executors/reuse/test_ends.py::test_a_process_that_a_call_leaves_behind_ends_before_the_call",),
    ),
    Guard(
        "reuse: a call ends only after its threads",
        "common/executors/warm/worker.py",
        (("other_threads() <= self._threads", "True"),),
        ("tests/common/executors/reuse/test_output.py",),
    ),
    Guard(
        "reuse: calls with other secrets have other workers",
        "common/executors/reuse/starter.py",
        (("*spec.secrets.items(),", ""),),
        (
            "tests/common/executors/reuse/test_sharing.py",
            "tests/common/executors/reuse/test_server.py::test_a_secret_is_masked_in_each_call_and_no_other_call_gets_its_worker",
        ),
    ),
    Guard(
        "reuse: calls with other limits have other workers",
        "common/executors/reuse/starter.py",
        (("        spec.memory,\n", ""),),
        (
            "tests/common/executors/reuse/test_sharing.py",
            "tests/common/executors/reuse/test_server.py::test_limits_hold_for_each_call_and_for_no_other",
        ),
    ),
    Guard(
        "reuse: buffers are written before a call ends",
        "common/executors/warm/worker_state.py",
        (("self._flush_c(None)", "pass"),),
        ("tests/common/executors/reuse/test_output.py",),
    ),
    Guard(
        "reuse: log records are written before a call ends",
        "common/executors/warm/worker.py",
        (("not left and flush_records()", "False"),),
        ("tests/common/executors/reuse/test_output.py",),
    ),
    Guard(
        "reuse: changed code gets a new worker",
        "common/executors/warm/worker.py",
        (("self._code.changed() or ", ""),),
        ("tests/common/executors/reuse/test_output.py",),
    ),
    Guard(
        "reuse: a module can't keep the id of a task",
        "common/executors/warm/worker.py",
        (("self._variables.read_by_import()", "''"),),
        ("tests/common/executors/reuse/test_output.py",),
    ),
    Guard(
        "reuse: signal handlers and the umask are reset",
        "common/executors/warm/worker.py",
        ((" | self._process.restore()", ""),),
        ("tests/common/executors/reuse/test_ends.py",),
    ),
)


def guards_command(listed: Sequence[Guard]) -> click.Command:
    """Return the command that tries these guards."""

    @click.command(context_settings={"help_option_names": ["-h", "--help"]})
    @click.argument("words", nargs=-1)
    def guards(words: Sequence[str]) -> None:
        """Switch off each protection in a copy of the source tree, and run its tests. Takes some minutes.

        Exit codes: 0 a test failed without each protection · 1 for one of them, no test failed.
        """
        rows = []
        chosen = [guard for guard in listed if not words or any(word in guard.name for word in words)]
        with _copy_of_source() as root:
            for guard in chosen:
                red = _red_without(guard, root)
                click.echo(f"{'red' if red else 'GREEN'} without: {guard.name}", err=True)
                rows.append((guard.name, guard.file, ", ".join(red) or "NONE"))
        print_table(("guard", "in", "tests that fail without it"), rows, elastic=("tests that fail without it",))
        sys.exit(0 if all(row[-1] != "NONE" for row in rows) else 1)

    return guards


@contextmanager
def _copy_of_source() -> Iterator[Path]:
    """All guards share one copy, because compiling it takes longer than most of their tests."""
    with tempfile.TemporaryDirectory(prefix="dts-guard-") as folder:
        for source in (found for pattern in COPIED for found in ROOT.glob(pattern)):
            copy = shutil.copytree if source.is_dir() else shutil.copy
            copy(source, Path(folder, source.name))
        yield Path(folder)


def _red_without(guard: Guard, root: Path) -> list[str]:
    """Return the tests that fail in the copy `root` while the guard is off."""
    guard.switch_off(root)
    command = [sys.executable, "-m", "pytest", "--tb=no", "-n0", "-x", *guard.tests]
    # Processes started by the tests must load the copy, too.
    environ = os.environ | {"PYTHONPATH": str(root), "PYTHONDONTWRITEBYTECODE": ""}
    completed = subprocess.run(command, cwd=root, env=environ, capture_output=True, text=True, check=False).stdout
    shutil.copy(ROOT / guard.file, root / guard.file)
    # Python takes compiled code for current if the source has the same size and second of change.
    for compiled in (root / guard.file).parent.glob(f"__pycache__/{Path(guard.file).stem}.*"):
        compiled.unlink()
    failed = [line.split()[1] for line in completed.splitlines() if line.startswith(("FAILED", "ERROR"))]
    # A file that can't be imported shows nothing about the guard.
    return [name.rpartition("::")[2] for name in failed if "::" in name]


if __name__ == "__main__":
    guards_command(GUARDS)(prog_name="python -m tests.stage1.guards")
