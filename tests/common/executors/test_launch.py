"""Programs that are started inside their control group, and the library that does it."""

import fcntl
import os
import re
from pathlib import Path

import pytest

from common.domain.status import Status
from common.executors.containment.control_groups import ControlGroups
from common.executors.context import ExecutorContext
from common.executors.launch import compiled as compiled_module
from common.executors.launch import launcher as launcher_module
from common.executors.launch.compiled import SOURCE, NotCompiled, compile_and_load, compiled_file
from common.executors.launch.glibc import PosixSpawn, is_supported
from common.executors.launch.launcher import CantLaunch, Launcher, find_launcher
from common.executors.shell import ShellExecutor
from common.executors.spawn import Command
from dts_tools.lab.until import until
from stage1_mvp.agent.running_tasks import CancelToken
from tests.common.executors.conftest import Attempt, Start, task_of, with_each_group_kind

EVERYTHING = """
pwd; umask; ulimit -a; env | sort; wc -c; cat /proc/self/cgroup
grep -E 'Sig(Blk|Ign|Cgt)|id:|Groups|NoNewPrivs' /proc/self/status
[ $(ps -o sid= $$) = $$ ] && [ $(ps -o pgid= $$) = $$ ] && echo leads a session
ls -l /proc/$$/fd > open; sed 's/.* [0-9:]* \\([0-9]\\)/\\1/' open
"""
"""What a program gets from the agent."""


@pytest.mark.needs("control groups", "cc", "ps")
@pytest.mark.parametrize("by", ["launch.c", "glibc"] if is_supported() else ["launch.c"])
def test_a_program_gets_the_same_wherever_it_is_started(tmp_path: Path, groups: ControlGroups, by: str) -> None:
    executor = ShellExecutor(ExecutorContext(tmp_path, enclosures=groups))
    seen = []
    for launcher in (None, Launcher(PosixSpawn() if by == "glibc" else compile_and_load().run)):
        groups.launcher = launcher
        attempt = Attempt(executor, task_of(["sh", "-c", EVERYTHING]))
        assert attempt.result().status is Status.SUCCESS, attempt.log
        seen.append(re.sub(r"t-\w+|\w+\.3\b|pipe:\S+|0::.*|N?S?(pid|sid|pgid|tgid|Pid|PPid|Tgid):.*", "", attempt.log))
    assert "leads a session" in seen[0]
    assert seen[0] == seen[1]
    # From its first moment on, it is in its own group.
    assert re.search(r"^0::.*/s1$", attempt.log, re.MULTILINE)


@pytest.mark.needs("control groups", "cc")
@pytest.mark.parametrize("code", [0, 3])
def test_one_call_runs_a_short_program_to_its_proved_end(tmp_path: Path, groups: ControlGroups, code: int) -> None:
    groups.launcher = Launcher(compile_and_load().run)
    token = CancelToken()
    command = Command(["/bin/sh", "-c", f"exit {code}"], str(tmp_path), {"A": "b"}, {}, timeout=60, grace=1, linger=1)

    def ended_in_one_call() -> tuple[int | None, int, bool] | None:
        process_group = groups.create_group({})
        launched = process_group.launch(command, token.fileno())
        assert launched
        if launched.ended:
            return launched.exit_code, launched.output_fd, process_group.release(code)
        # If the group or the pipe is still in use at the moment of the exit, the proof is left to the caller.
        os.waitpid(launched.pid, 0)
        os.close(launched.output_fd)
        os.close(launched.exit_fd)
        process_group.release(code)
        return None

    assert until(ended_in_one_call) == (code, -1, True)
    token.close()


@pytest.mark.needs("control groups", "cc")
def test_a_program_neither_gets_nor_changes_the_descriptors_of_the_agent(tmp_path: Path, groups: ControlGroups) -> None:
    groups.launcher = Launcher(compile_and_load().run)
    executor = ShellExecutor(ExecutorContext(tmp_path, enclosures=groups))
    with (tmp_path / "private").open("w") as below_its_pipe:
        os.set_inheritable(below_its_pipe.fileno(), True)
        above_its_pipe = fcntl.fcntl(below_its_pipe, fcntl.F_DUPFD, 500)
        descriptors = (0, 1, 2, below_its_pipe.fileno(), above_its_pipe)
        before = [os.fstat(descriptor).st_ino for descriptor in descriptors]

        attempt = Attempt(executor, task_of(["sh", "-c", "ls /proc/$$/fd; true"]))

        assert attempt.result().status is Status.SUCCESS
        assert attempt.log.split() == ["0", "1", "2"]
        assert [os.fstat(descriptor).st_ino for descriptor in descriptors] == before
        os.close(above_its_pipe)


@with_each_group_kind
def test_after_a_kill_programs_start_again(start: Start) -> None:
    stubborn = start("trap '' TERM; echo ready; sleep 60")
    stubborn.printed("ready")
    stubborn.cancel()
    assert stubborn.result().status is Status.CANCELLED
    assert start(["true"]).result().status is Status.SUCCESS


@pytest.mark.needs("cc")
def test_it_is_compiled_once_for_each_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    assert compile_and_load().run
    file = compiled_file()
    assert (file.parent.stat().st_mode & 0o777, list(file.parent.iterdir())) == (0o700, [file])
    monkeypatch.setattr(compiled_module, "COMPILER", "no-such-compiler")
    assert compile_and_load().run
    file.chmod(0o770)
    with pytest.raises(NotCompiled, match="other users may change"):
        compile_and_load()
    changed = tmp_path / "launch.c"
    changed.write_text(SOURCE.read_text() + "\n")
    monkeypatch.setattr(compiled_module, "SOURCE", changed)
    assert compiled_file() != file


def test_an_agent_never_compiles_the_launcher(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    monkeypatch.setattr(launcher_module, "is_supported", lambda: False)
    with pytest.raises(CantLaunch, match=r"older than 2.39, and the launcher is not installed|clone3 is missing"):
        find_launcher()
    assert list(tmp_path.iterdir()) == []


def test_a_launcher_that_others_may_change_is_not_loaded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path))
    file = compiled_file()
    file.parent.mkdir(parents=True)
    file.touch()
    file.chmod(0o770)
    with pytest.raises(NotCompiled, match="other users may change"):
        compile_and_load()
