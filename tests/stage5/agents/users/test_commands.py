"""Commands and scripts run as their user, however their process is started."""

import grp
import os
import pwd
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from common.domain.result import Reason
from common.domain.status import Status
from common.domain.task import DependencyResult
from common.executors import process
from common.executors.containment.control_groups import ControlGroups
from common.executors.launch.compiled import compile_and_load
from common.executors.launch.launcher import Launcher
from stage5_ops.agents.users.account import Account
from tests.common.executors.conftest import Attempt, alive, directories_in, task_of
from tests.stage5.agents.users.agents import Agent

pytestmark = pytest.mark.needs("root")

DAEMON = pwd.getpwnam("daemon")


def test_a_task_has_the_ids_and_variables_of_its_user_and_no_rights(agent: Agent) -> None:
    lines = agent.output(["cat", "/proc/self/status"], user="daemon").splitlines()
    status = {name: value.split() for name, _, value in (line.partition(":") for line in lines)}
    assert (status["Uid"], status["Gid"]) == ([str(DAEMON.pw_uid)] * 4, [str(DAEMON.pw_gid)] * 4)
    assert status["Groups"] == [str(DAEMON.pw_gid)]
    assert {int(status[name][0], 16) for name in ("CapPrm", "CapEff", "CapAmb")} == {0}
    seen = agent.output('echo "$USER $LOGNAME $HOME $PATH $SECRET"', user="daemon")
    assert seen == f"daemon daemon {DAEMON.pw_dir} /usr/bin:/bin"
    assert os.getresuid() == (0, 0, 0)


def test_a_task_has_all_groups_of_its_user(agent: Agent, monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    # No account of a bare Debian is in a second group.
    monkeypatch.setattr(os, "getgrouplist", lambda _, own: [own, grp.getgrnam("mail").gr_gid])
    with Agent(tmp_path / "other", agent.process_groups) as other:
        assert other.output("id -Gn", user="daemon") == "daemon mail"


def test_without_a_user_it_gets_the_default_and_its_private_directory(agent: Agent) -> None:
    assert agent.output('touch a; id -un && stat -c "%U %a" .') == "nobody\nnobody 700"


@pytest.mark.parametrize("script", ["mkdir -p ~/backups", "echo rows > ~/dump.sql", "cd; touch dump.sql"])
def test_no_file_vanishes_in_the_home_of_an_account_that_has_none(agent: Agent, script: str) -> None:
    result, output = agent.run(script)
    assert result.exit_code == 1
    assert "Permission denied" in output


def test_such_an_account_can_still_use_caches(agent: Agent) -> None:
    assert agent.output("mkdir -p ~/.cache/pip ~/.npm/logs && echo done") == "done"


def test_scripts_run_and_can_open_their_standard_streams_again(agent: Agent) -> None:
    script = '#!/bin/bash\nid -un >/dev/stdout; echo err >/dev/stderr; cat /dev/stdin; test -x "$0"\n'
    assert agent.output(script, user="www-data") == "www-data\nerr"
    assert directories_in(agent.directory) == []


def test_no_descriptor_of_the_agent_reaches_a_task(agent: Agent, tmp_path: Path) -> None:
    with (tmp_path / "credential").open("w") as file:
        os.set_inheritable(file.fileno(), True)
        for more in ({}, {"cwd": "/"}):
            assert agent.output("ls /proc/$$/fd; true", **more).split() == ["0", "1", "2"]


def test_a_task_reads_nothing_of_the_agent_or_of_another_users_task(agent: Agent, tmp_path: Path) -> None:
    (tmp_path / "credential").write_text("secret")
    other = agent.start("echo secret >file; echo $PWD/file; sleep 60", user="daemon")
    other.printed("/file\n")
    closed = [tmp_path / "credential", f"/proc/{os.getpid()}/environ", f"/proc/{os.getpid()}/mem", other.log.strip()]
    result, output = agent.run(["cat", *map(str, closed), str(agent.directory)])
    other.cancel()
    assert other.result().status is Status.CANCELLED
    assert output.count("Permission denied") == 5, output
    assert result.error == "exit code 1; ran as the user nobody"


def test_cwd_is_entered_with_the_rights_of_the_user(
    agent: Agent, tmp_path: Path, public: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    inner = tmp_path / "open"
    inner.mkdir(0o755)
    assert agent.output("pwd", cwd=str(public)) == str(public)
    assert "may the task's user enter it? The task's user is nobody" in agent.run("pwd", cwd=str(inner))[0].error
    # As if the directory was closed just after the check.
    monkeypatch.setattr(Account, "can_enter", lambda *_: True)
    result, output = agent.run("pwd", cwd=str(inner))
    assert (result.reason, output) == (Reason.SPAWN_ERROR, "")
    assert "nobody can't enter" in result.error


def test_the_tasks_path_finds_no_program_that_only_root_can_reach(agent: Agent, tmp_path: Path) -> None:
    (tmp_path / "tool").write_text("#!/bin/sh\necho ran\n")
    (tmp_path / "tool").chmod(0o755)
    result, output = agent.run(["tool"], env={"PATH": str(tmp_path)})
    assert (result.reason, output) == (Reason.SPAWN_ERROR, "")


@pytest.mark.long
@pytest.mark.timed
def test_a_timeout_ends_all_its_processes(agent: Agent) -> None:
    result, output = agent.run("trap '' TERM; sleep 60 & echo $!; wait", timeout=1)
    assert result.reason is Reason.TIMEOUT
    assert result.proof
    assert result.proof.killed == 2
    assert not alive(int(output))


def test_links_and_fifos_that_a_task_leaves_are_deleted_but_not_followed(agent: Agent, tmp_path: Path) -> None:
    (kept := tmp_path / "kept").mkdir(0o500)
    (kept / "file").write_text("kept")
    script = f"""#!/bin/sh -e
    cat "$TASK_NEEDS/first/output"
    rm -r "$0" "$TASK_NEEDS/first"; mkfifo "$0" fifo; ln -s {kept} "$TASK_NEEDS/first"
    mkdir -p a/b; ln -s {kept} a/b/link; ln -s {kept}/file file; chmod 0 a/b a
    """
    task = replace(task_of(script), needed=(DependencyResult("first", Status.SUCCESS, 0, b"input"),))
    attempt = Attempt(agent.executors["SHELL"], task)
    assert (attempt.result().error, attempt.log) == ("", "input")
    assert directories_in(agent.directory) == []
    assert ((kept / "file").read_text(), kept.stat().st_mode & 0o777, kept.stat().st_uid) == ("kept", 0o500, 0)


@pytest.mark.needs("control groups", "cc")
def test_the_launcher_needs_no_fallback_and_limits_apply(
    groups: ControlGroups, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    groups.launcher = Launcher(compile_and_load().run)
    with Agent(tmp_path, groups) as agent:
        assert "limit of 3 processes" in agent.run("for i in 1 2 3 4 5; do sleep 20 & done; wait", processes=3)[0].error
        unusable: Any = None
        monkeypatch.setattr(process, "spawn", unusable)
        assert agent.output(["id", "-un"]) == "nobody"
