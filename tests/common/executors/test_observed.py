"""Killed programs fail a task, and dropped arguments give it a warning."""

from pathlib import Path

import pytest

from common.domain.status import Status
from common.executors.containment.background import parse_process, unfinished_programs
from tests.common.executors.conftest import Attempt, Content, Start, with_each_group_kind

SCRIPTS = {
    "slow": "#!/bin/sh\nmkfifo never; echo > started; read line < never",
    "quick": "#!/bin/sh\nuntil [ -e started ]; do sleep 0.01; done",
    "starter": "#!/bin/sh\n./slow & ./quick",
    "server": "#!/bin/sh\ntrap 'sleep 0.05; exit' TERM; echo > started; while :; do sleep 0.01; done",
}


@pytest.fixture
def folder(tmp_path: Path) -> str:
    for name, script in SCRIPTS.items():
        (tmp_path / name).write_text(script)
        (tmp_path / name).chmod(0o755)
    return str(tmp_path)


def warnings_of(attempt: Attempt) -> dict[str, str]:
    result = attempt.result()
    assert result.status is Status.SUCCESS, attempt.log
    return {warning.kind: warning.message for warning in result.warnings}


def error_of(attempt: Attempt) -> str:
    result = attempt.result()
    assert (result.status, result.exit_code, result.charged) == (Status.FAILED, 0, False)
    return result.error


@with_each_group_kind
@pytest.mark.parametrize(
    "content",
    [
        "./slow & ./quick & wait $!",
        "nohup ./slow --password=x >/dev/null 2>&1 & ./quick",
        "setsid sh slow >/dev/null 2>&1 & ./quick",
        ["./starter"],
    ],
)
def test_a_killed_program_is_named_however_it_was_started(start: Start, folder: str, content: Content) -> None:
    message = error_of(start(content, cwd=folder))
    assert "were killed: slow. " in message
    assert "# dts: ignore[background]" in message
    assert ("write `content` as a script" in message) == isinstance(content, list)


def test_a_python_script_fails_too(start: Start, folder: str) -> None:
    attempt = start("import os; os.system('./starter')", python=True, cwd=folder)
    assert "were killed: slow. " in error_of(attempt)


@with_each_group_kind
@pytest.mark.parametrize(
    "content",
    [
        "sleep 0.05 & first=$!; true & wait $!; wait $first",
        "./server >/dev/null 2>&1 & ./quick; kill $!",
        "#!/bin/bash\nexec > >(tee log) 2>&1\necho done",
        "ln -s /bin/sh ssh-agent; ./ssh-agent -c 'sleep 600; :' >/dev/null 2>&1 &",
    ],
)
def test_helpers_and_programs_that_are_ending_fail_no_task(start: Start, folder: str, content: str) -> None:
    assert not warnings_of(start(content, cwd=folder, settings={"linger": 600}))


@with_each_group_kind
@pytest.mark.parametrize(
    "content",
    [
        "(sleep 600 & echo > started; wait) & watchdog=$!; ./quick; kill $watchdog",
        "./starter\n# dts: ignore[background]",
    ],
)
def test_a_cancelled_timer_and_programs_that_are_meant_to_be_killed_fail_no_task(
    start: Start, folder: str, content: str
) -> None:
    assert not warnings_of(start(content, cwd=folder))


@pytest.mark.parametrize(
    ("command", "names"),
    [
        (b"/usr/lib/git-core/git\0credential-cache--daemon\0/socket", ()),
        (b"ssh: /home/a/.ansible/cp/1f [mux]\0\0\0", ()),
        (b"/opt/jdk/bin/java\0-cp\0a.jar\0org.gradle.launcher.daemon.bootstrap.GradleDaemon\0", ()),
        (b"git\0push\0", ("git",)),
        (b"git\0clone\0ssh-agent\0", ("git",)),
        (b"python3\0/srv/load.py\0password\0", ("load.py",)),
        (b"sh\0-c\0login password\0", ("sh",)),
        (b"a title with/password", ("git",)),
    ],
)
def test_a_process_is_known_by_its_command(command: bytes, names: tuple[str, ...]) -> None:
    process = parse_process(b"7 (git) S 1 7 7 0", command)
    assert process
    assert unfinished_programs([process]) == names


@pytest.mark.parametrize(
    ("title", "name"),
    [(b"db hunter2-long-password", "db"), (b"db://a:hunter2long@host/x", "db"), (b"hunter2longpassword/x", "?")],
)
def test_a_title_that_the_kernel_has_cut_shows_no_part_of_a_password(title: bytes, name: str) -> None:
    process = parse_process(b"7 (%s) S 1 7 7 0" % title[:15], title)
    assert process
    assert process.name == name


def test_a_run_warns_of_arguments_that_its_command_has_dropped(start: Start) -> None:
    for content in ("echo", "echo . a; echo b"):
        assert "ran without its `args`" in warnings_of(start(content, args=["eu"]))["args-dropped"]
    for right in (["echo"], 'echo "$@"', 'eval "$CODE"'):
        attempt = start(right, args=["eu"], env={"CODE": "echo $1"})
        assert not warnings_of(attempt)
        assert attempt.log == "eu\n"
    assert not warnings_of(start("echo # dts: ignore[args]", args=["eu"]))
