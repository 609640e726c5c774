"""Agents as separate processes: `python -m stage1_mvp agent`."""

import contextlib
import os
import signal
import subprocess
import sys
from pathlib import Path

import psutil

from common.executors.containment.stale_groups import kill_recorded_groups
from dts_tools.demo.engine.task_processes import task_processes
from dts_tools.lab.processes import Process, fenced_child, find
from dts_tools.lab.until import until
from tests.stage1.forked_agent import GROUP, RESERVE
from tests.support.forks import AGENT, ROOT, Fork
from tests.support.queue_client import WITHIN
from tests.support.servers import kill_when_we_die


class AgentProcess:
    """An agent whose log is a file. It ends with this process.

    `process` is the started process: the fence or, without one, the agent itself.
    """

    def __init__(
        self,
        url: str,
        home: Path,
        number: int,
        *,
        fenced: bool = True,
        modules: str = "",
        new_python: bool = False,
        reserve: float = 0,
        group: Path | None = None,
        **settings: object,
    ) -> None:
        """`modules` is a directory whose Python modules replace installed ones.

        With them or `new_python`, it starts by its command line. Otherwise it is forked. If a forked agent can't renew
        its lease, it gives up at least `reserve` seconds before the deadline of its fence. A forked agent starts in
        the control group `group`.
        """
        usual: dict[str, object] = {"agent": "agent-1", "slots": 4, "lease": 60, "grace": 0.3}
        usual |= {"redis_url": url, "home": home}
        given = {f"DTS_{name.upper()}": str(value) for name, value in (usual | settings).items()}
        self.home = home
        self._log = home / f"agent.{number}.log"
        args = ["agent", "--fence" if fenced else "--no-fence"]
        env = {
            "PATH": os.environ["PATH"],
            "PYTHONPATH": modules,
            RESERVE: str(reserve),
            GROUP: str(group or ""),
            **given,
        }
        self.process: subprocess.Popen[bytes] | Fork
        with self._log.open("wb") as log:
            if new_python or modules:
                command = [sys.executable, "-m", "stage1_mvp", *args]
                self.process = subprocess.Popen(command, env=env, cwd=ROOT, stdout=log, stderr=log)
            else:
                self.process = AGENT.start(args, env, ROOT, log.fileno(), log.fileno())
        self._guard = kill_when_we_die(self.process.pid)

    @property
    def log(self) -> str:
        return self._log.read_text()

    def says(self, text: str, times: int = 1) -> None:
        """Wait until its log contains `text` this many times."""

        def said() -> bool:
            assert self.log.count(text) >= times, self.log
            return True

        until(said, WITHIN)

    def ready(self) -> AgentProcess:
        self.says(" ready: ")
        return self

    def term(self) -> None:
        self.process.send_signal(signal.SIGTERM)

    @property
    def body(self) -> Process:
        """Return the process that runs the tasks."""
        started = find(self.process.pid) or Process(0, 0)
        return fenced_child(started) or started

    def freeze(self) -> None:
        self.body.send(signal.SIGSTOP)

    def thaw(self) -> None:
        self.body.send(signal.SIGCONT)

    def kill(self) -> None:
        """Kill it with its fence, and wait. Processes of its tasks continue, because nothing ends them."""
        body = self.body
        body.send(signal.SIGSTOP)
        self.process.kill()
        self.process.wait()
        body.send(signal.SIGKILL)
        until(lambda: not body.alive(), WITHIN)

    def exit_code(self, within: float = WITHIN) -> int:
        """Wait for its end."""
        try:
            return self.process.wait(within)
        except subprocess.TimeoutExpired:
            raise AssertionError(f"still there after {within:g} s:\n{self.log}") from None

    @property
    def lives(self) -> bool:
        return self.process.poll() is None

    @property
    def memory(self) -> int:
        """Return its resident memory in bytes."""
        return int(psutil.Process(self.body.pid).memory_info().rss)

    def close(self) -> None:
        """End it, and all processes of its tasks."""
        if self.lives:
            self.kill()
        self._guard.kill()
        self._guard.wait()
        assert self._guard.stdin
        self._guard.stdin.close()
        for process in task_processes(self.home):
            end(process.pid)
        for boot in self.home.glob("work/*/*"):
            kill_recorded_groups(boot)


def gone(pid: int) -> bool:
    """Return whether no live process has this pid. Zombies don't count."""
    process = find(pid)
    return process is None or not process.alive()


def end(pid: int) -> None:
    """Kill a process, unless it has ended."""
    with contextlib.suppress(ProcessLookupError):
        os.kill(pid, signal.SIGKILL)
