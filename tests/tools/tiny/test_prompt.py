"""A learner types commands into `dts tiny`, makes mistakes, and ends it."""

import os
import signal
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path

import psutil
import pytest
from redis import AuthenticationError, Redis

from dts_tools.demo.engine.texts import load
from dts_tools.lab.processes import command_line_of
from dts_tools.lab.until import until
from dts_tools.tiny.playground import Mistake, Playground, playground
from dts_tools.tiny.prompt import Prompt
from dts_tools.tiny.screen import Screen
from dts_tools.tiny.versions import VERSIONS
from tests.support.macos import DTS, as_on_macos

pytestmark = pytest.mark.long

TEXTS = load("dts_tools.tiny", "en")


@pytest.fixture(scope="module")
def first() -> Iterator[Playground]:
    with playground(VERSIONS[1], Screen(colour=False), TEXTS) as running:
        yield running


@pytest.mark.parametrize(
    ("line", "message"),
    [
        ("nodes", "Unknown command 'nodes'"),
        ("submit", "Usage: submit COMMAND"),
        ("tasks all", "Usage: tasks"),
        ("kill agent-9", "one of these names: agent-1, redis"),
        ("thaw agent-1", "Can't thaw agent-1: it is dead"),
        ("start redis", "Can't start redis: it is running"),
    ],
)
def test_a_mistake_is_explained(first: Playground, line: str, message: str) -> None:
    with pytest.raises(Mistake, match=message):
        Prompt(first).answer(line)


def test_redis_has_a_password_that_is_never_printed(first: Playground) -> None:
    with (
        pytest.raises(AuthenticationError),
        Redis("127.0.0.1", int(first.settings["REDISCLI_PORT"]), retry=None) as redis,
    ):
        redis.ping()
    assert first.settings["REDISCLI_AUTH"] not in Prompt(first).answer("env")
    assert first.settings_file.stat().st_mode & 0o077 == 0


def test_the_printed_commands_run_a_file_by_hand(first: Playground) -> None:
    prompt = Prompt(first)
    source, command = (line for line in prompt.answer("env").splitlines() if line.startswith("  "))
    prompt.answer("submit echo by hand")
    assert prompt.answer("tasks") == "task-1  waits in queue:tasks"
    path = {"PATH": f"{Path(sys.executable).parent}:{os.environ['PATH']}"}
    with subprocess.Popen(["sh", "-c", f"{source}; exec {command}"], env=path, stdout=subprocess.DEVNULL) as agent:
        try:
            until(lambda: prompt.answer("tasks") == 'task-1  SUCCESS  "by hand\\n"')
        finally:
            agent.kill()


@pytest.mark.parametrize("ending", [signal.SIGINT, signal.SIGHUP, signal.SIGKILL], ids=lambda number: number.name)
def test_no_process_is_left_not_even_the_command_of_a_killed_agent(ending: signal.Signals, tmp_path: Path) -> None:
    printed, temporary = tmp_path / "printed", tmp_path / "tmp"
    temporary.mkdir()
    env = as_on_macos(os.environ | {"TMPDIR": str(temporary)})
    with (
        printed.open("w") as output,
        subprocess.Popen([DTS, "tiny", "1"], stdin=subprocess.PIPE, stdout=output, env=env, bufsize=0) as tiny,
    ):
        assert tiny.stdin
        tiny.stdin.write(b"submit sleep 600\n")
        family = psutil.Process(tiny.pid)
        until(lambda: any(command_line_of(one.pid) == ["sleep", "600"] for one in family.children(recursive=True)), 90)
        started = family.children(recursive=True)
        tiny.stdin.write(b"kill agent-1\nstart agent-1\nfreeze agent-1\nhelp\n")
        until(lambda: "> help" in printed.read_text())
        started += family.children(recursive=True)
        tiny.send_signal(ending)
        assert tiny.wait(60) == (-ending if ending == signal.SIGKILL else 0)
    until(lambda: not _alive(started), what="all processes to end")
    assert ending == signal.SIGKILL or not list(temporary.iterdir())


def _alive(processes: list[psutil.Process]) -> list[psutil.Process]:
    def runs(process: psutil.Process) -> bool:
        try:
            return process.is_running() and process.status() != psutil.STATUS_ZOMBIE
        except psutil.NoSuchProcess:
            return False

    return list(filter(runs, processes))
