"""Text without `#!` stops at its first failure. Each command notes in a ledger what it has really done."""

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason, Result
from common.domain.status import Status
from common.executors.context import ExecutorContext
from common.executors.shell import ShellExecutor
from dts_tools.crontab.parsing import parse_crontab
from tests.common.executors.conftest import Attempt, Content, Start, task_of

Run = Callable[..., tuple[Result, list[str]]]


@pytest.fixture
def run(start: Start, tmp_path: Path) -> Run:
    """Runs a command, and returns its result and the words that it has appended to the file $LEDGER."""
    ledger = tmp_path / "ledger"
    ledger.touch()

    def run(content: Content, env: dict[str, str] | None = None, **fields: Any) -> tuple[Result, list[str]]:
        result = start(content, env={"LEDGER": str(ledger), **(env or {})}, **fields).result()
        return result, ledger.read_text().split()

    return run


@pytest.mark.parametrize("separator", ["; ", "\n"], ids=["line", "script"])
@pytest.mark.parametrize(
    ("failing", "code"),
    [
        ("cd /no/such/dir", 1),
        ("pg_dumb shop", 127),
        ("date > /no/such/dir/file", 1),
        ("(echo half; exit 3) | gzip > dump.gz", 3),
        ("echo a | (cat; exit 4) | cat", 4),
        ("target=$(cd /no/such/dir; pwd)", 1),
        ("for day in 1 2; do test $day = 2; done", 1),
        ("export_all() { false; echo exported >> $LEDGER; }; export_all", 1),
        ("grep absent /dev/null", 1),
    ],
)
def test_nothing_runs_after_a_failure(run: Run, failing: str, code: int, separator: str) -> None:
    result, ledger = run(separator.join(["echo before >> $LEDGER", failing, "echo after >> $LEDGER"]))
    assert (result.status, result.exit_code, ledger) == (Status.FAILED, code, ["before"])


def test_a_failed_cd_deletes_no_files(run: Run, tmp_path: Path) -> None:
    result, _ = run("cd /no/such/dir\nrm -f *", cwd=str(tmp_path))
    assert result.status is Status.FAILED
    assert (tmp_path / "ledger").exists()


@pytest.mark.parametrize(
    ("content", "noted"),
    [
        ('if [[ "$PARAM_DRY" == true ]]; then echo dry; else echo real; fi >> $LEDGER', ["dry"]),
        ("for day in {1..3}; do echo $day >> $LEDGER; done", ["1", "2", "3"]),
        ("echo 'DAY=monday' > settings; source settings; echo $DAY &>> $LEDGER", ["monday"]),
    ],
)
def test_the_syntax_of_bash_does_what_it_says(run: Run, content: str, noted: list[str]) -> None:
    result, ledger = run(content, {"PARAM_DRY": "true"})
    assert (result.status, ledger) == (Status.SUCCESS, noted)


@pytest.mark.parametrize(
    "content",
    [
        "grep absent /dev/null || true; echo after >> $LEDGER",
        "if false; then exit 1; fi; echo $UNSET after >> $LEDGER",
        "set +e\nfalse\necho after >> $LEDGER",
        "#!/bin/sh\nfalse\nseq 1000000 | head -1\necho after >> $LEDGER",
        "#!/bin/bash\nfalse | true\nfalse\necho after >> $LEDGER",
        ["sh", "-c", "false; echo after >> $LEDGER"],
        "bash -c 'false; echo after >> $LEDGER'",
    ],
)
def test_a_failure_that_the_author_allows_does_not_stop_the_script(run: Run, content: Content) -> None:
    result, ledger = run(content)
    assert (result.status, result.warnings, ledger) == (Status.SUCCESS, (), ["after"])


def test_a_script_that_starts_itself_under_a_lock_stops_too(run: Run) -> None:
    lock = '[ -n "$LOCKED" ] || LOCKED=1 exec flock -n "$0" "$0"'
    result, ledger = run(f"{lock}\n[[ $LOCKED ]] && echo locked >> $LEDGER\nfalse | cat\necho after >> $LEDGER")
    assert (result.exit_code, ledger) == (1, ["locked"])


def test_a_trap_cleans_up_after_the_failure(run: Run) -> None:
    result, ledger = run("trap 'echo cleaned >> $LEDGER' EXIT\n(exit 5)\necho after >> $LEDGER")
    assert (result.exit_code, ledger) == (5, ["cleaned"])


def test_the_error_of_a_closed_pipe_has_a_line_that_allows_only_that(run: Run) -> None:
    result, ledger = run("seq 1000000 | head -1; echo after >> $LEDGER")
    assert (result.exit_code, ledger) == (141, [])
    assert "SIGPIPE, because the next one, like `head`" in result.error
    advised = result.error.split("`")[-2] + "; echo after >> $LEDGER"
    result, ledger = run(advised.replace("COMMAND", "cat /no/such/file"))
    assert (result.status, ledger) == (Status.FAILED, [])
    result, ledger = run(advised.replace("COMMAND", "seq 1000000"))
    assert (result.status, ledger) == (Status.SUCCESS, ["after"])


def test_no_startup_file_of_the_agent_is_read(run: Run, context: ExecutorContext, tmp_path: Path) -> None:
    startup = tmp_path / ".bashrc"
    startup.write_text("echo startup >> $LEDGER; set +e")
    environ = {**context.environ, "HOME": str(tmp_path), "BASH_ENV": str(startup), "SHELLOPTS": "noexec"}
    result, ledger = run("false; echo after >> $LEDGER", {"SSH_CLIENT": "a 1 22"}, settings={"environ": environ})
    assert (result.exit_code, ledger) == (1, [])


def test_the_startup_file_that_a_task_names_is_read(run: Run, tmp_path: Path) -> None:
    (tmp_path / "modules").write_text("module() { echo $2 >> $LEDGER; }")
    result, ledger = run("module load gcc; false; module load more", {"BASH_ENV": str(tmp_path / "modules")})
    assert (result.exit_code, ledger) == (1, ["gcc"])


def test_without_bash_nothing_runs_until_it_is_installed(
    context: ExecutorContext, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.executors.shell.DEFAULT_PATH", str(tmp_path))
    executor = ShellExecutor(replace(context, environ={"PATH": str(tmp_path)}))
    ledger = tmp_path / "ledger"
    result = Attempt(executor, task_of(f"echo early >> {ledger}")).result()
    assert result.reason is Reason.SPAWN_ERROR
    assert "bash is not installed on this agent" in result.error
    first_line = result.error.split("`")[-2]
    Attempt(executor, task_of(f"{first_line}\necho sh >> {ledger}; false; echo after >> {ledger}")).result()
    (tmp_path / "bash").symlink_to("/bin/bash")
    Attempt(executor, task_of(f"echo bash >> {ledger}")).result()
    assert ledger.read_text().split() == ["sh", "bash"]


@pytest.mark.parametrize("setting", ["", "SHELL=/bin/sh", "SHELL=/bin/bash"])
@pytest.mark.parametrize(
    "command",
    [
        "grep absent /dev/null; echo after >> $LEDGER",
        "/usr/bin/seq 1000000 | head -1 && echo after >> $LEDGER",
        "false; cat >> $LEDGER%after",
    ],
)
def test_an_imported_crontab_line_goes_on_as_in_cron(run: Run, setting: str, command: str) -> None:
    (schedule,) = (
        entry.schedule for entry in parse_crontab(f"{setting}\n0 3 * * * {command}", "UTC") if entry.schedule
    )
    assert schedule.task
    result, ledger = run(schedule.task.content)
    assert (result.status, ledger) == (Status.SUCCESS, ["after"])
