"""A process is moved into its control groups after its start. Children that it forks until then must follow it."""

import os
import signal
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest

from common.executors.containment import control_groups
from common.executors.containment.control_groups import ControlGroup, ControlGroups
from common.executors.containment.process_group import TaskLimits
from common.executors.containment.slot import read_pids

pytestmark = pytest.mark.needs("control groups")


class Shell(subprocess.Popen[str]):
    """A shell that runs each line that it gets."""

    def __init__(self) -> None:
        super().__init__(["sh"], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True, start_new_session=True)

    def pid_from(self, line: str) -> int:
        """Send a line, and return the next pid that is printed."""
        assert self.stdout
        print(line, file=self.stdin, flush=True)
        return int(self.stdout.readline())


@pytest.fixture
def process_group(groups: ControlGroups) -> ControlGroup:
    return groups.create_group({}, TaskLimits(memory=2**28, processes=20))


@pytest.fixture
def shell(process_group: ControlGroup) -> Iterator[Shell]:  # noqa: ARG001 - it must start in the group `agent`
    with Shell() as started:
        yield started
        os.killpg(started.pid, signal.SIGKILL)


def groups_of(pid: int) -> str:
    return Path(f"/proc/{pid}/cgroup").read_text()


def test_a_child_that_is_forked_between_two_moves_gets_all_limits(
    process_group: ControlGroup, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    children: list[int] = []
    write = os.write

    def fork_before_each_move(descriptor: int, data: bytes) -> int:
        if data == b"%d" % shell.pid:
            children.append(shell.pid_from("sleep 600 & echo $!"))
        return write(descriptor, data)

    monkeypatch.setattr(os, "write", fork_before_each_move)
    process_group.start(lambda: shell)
    assert {groups_of(child) for child in children} == {groups_of(shell.pid)}


def test_a_daemon_is_moved_although_its_parent_ends_during_the_search(
    process_group: ControlGroup, shell: Shell, monkeypatch: pytest.MonkeyPatch
) -> None:
    daemons: list[int] = []

    def fork_after_the_first_list(procs: int) -> set[int]:
        pids = read_pids(procs)
        if not daemons:
            daemons.append(shell.pid_from("go"))
        return pids

    def spawn() -> Shell:
        shell.pid_from("exec 3>&1; echo $(echo $$ >&3; read go; sleep 600 >/dev/null & echo $!)")
        monkeypatch.setattr(control_groups, "read_pids", fork_after_the_first_list)
        return shell

    process_group.start(spawn)
    assert [groups_of(daemon) for daemon in daemons] == [groups_of(shell.pid)]
