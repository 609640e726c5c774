"""Starts and stops services with `systemctl`, and explains its failures."""

import subprocess
import threading
import time

import click

from common.clock import Clock
from common.domain.errors import BadSetting, Unready
from stage5_ops.base.image import in_image
from stage5_ops.hosting.systemd.scope import Scope

WATCH_SECONDS = 5.0
"""How long a service must keep running to count as started. Wrong settings and ports in use end it sooner."""
READY_SECONDS = 60.0
"""How much longer a service may take to log that it is ready, on a slow machine."""
EXPLAIN_STOP_AFTER = 3.0
"""After so many seconds, the user learns why a stop takes time."""


class Systemctl:
    """The systemd of a scope. Its methods block until systemd has done the work."""

    def __init__(self, scope: Scope) -> None:
        self._scope = scope

    def why_unreachable(self) -> str:
        """Return the reason why this systemd doesn't answer and what to do, or '' if it answers."""
        code, output = _run("systemctl", *self._scope.flags, "show", "--property=Version")
        if code == 0 and "Version=" in output:
            return ""
        advice = (
            "Without systemd, as in a container, let your own supervisor run the command that --print shows"
            if self._scope.account
            else "After `su` or `sudo` a user has no session: log in directly, or run `sudo loginctl enable-linger "
            "$USER` and `export XDG_RUNTIME_DIR=/run/user/$(id -u)`"
        )
        if in_image():
            advice = "Start the container with `--restart unless-stopped` instead; see `dts docs docker`"
        return f"systemd can't be reached ({output.partition(chr(10))[0].rstrip('.')}). {advice}"

    def run(self, *arguments: str) -> str:
        """Run `systemctl`, and return its output. Raises `Unready` if it fails."""
        code, output = _run("systemctl", *self._scope.flags, *arguments)
        if code:
            raise Unready(f"`{self._scope.command('systemctl', *arguments)}` failed:\n{output}")
        return output

    def stop(self, name: str) -> None:
        """Stop a service. If it waits for running tasks, print which, and how to end them."""
        note = threading.Timer(EXPLAIN_STOP_AFTER, self._explain_stop, [name, time.time()])
        note.start()
        try:
            self.run("stop", name)
        finally:
            note.cancel()
            note.join()

    def _explain_stop(self, name: str, since: float) -> None:
        lines = [
            f"{name} is stopping, and first lets its running tasks finish.",
            *(line for line in self._log(name, since).splitlines() if "stopping:" in line),
            f"To end them now, run this in another terminal: {self._scope.hurry_command(name)}",
        ]
        click.echo("\n".join(lines), err=True)

    def start(self, name: str, clock: Clock, *, despite_warnings: bool = False) -> str:
        """Enable and restart a service, and return its log since then; '' if the user can't read the journal.

        Waits until that log says that it is ready, or has a warning. If it ends meanwhile, stop it and raise
        `BadSetting` with that log. `despite_warnings` is for a service that usually warns while it waits for others.
        """
        self.run("enable", name)
        self.stop(name)
        since = clock.time()
        end = clock.monotonic() + WATCH_SECONDS
        # This fails if the service ends before it is ready. Its log says more about that than systemctl does.
        _, complaint = _run("systemctl", *self._scope.flags, "start", name)
        first = self._state(name)
        never = threading.Event()
        while "SubState=running" in first and self._state(name) == first:
            if clock.monotonic() >= end:
                log = self._log(name, since)
                warns = "WARNING" in log and not despite_warnings
                if not log or is_ready(name, log) or warns or clock.monotonic() >= end + READY_SECONDS:
                    return log
            clock.wait(never, 0.2)
        self.run("stop", name)
        raise BadSetting(
            f"{name} is installed, but ended right after its start. Remove the cause, and run this command again. "
            f"From `{self._scope.command('journalctl', '-u', name)}`:\n{self._log(name, since) or complaint}"
        )

    def _log(self, name: str, since: float) -> str:
        options = ("--unit", name, f"--since=@{since:.3f}", "--output=cat", "--quiet", "--no-pager")
        code, output = _run("journalctl", *self._scope.flags, *options)
        return "" if code else output

    def _state(self, name: str) -> str:
        return self.run("show", "--property=SubState,MainPID", name)


def is_ready(name: str, log: str) -> bool:
    """Return whether this log of a service says that it is ready. A server's parts say so before the server does."""
    return ("ready: the console" if name == "dts-server" else "ready: ") in log


def lingers(user: str) -> bool:
    """Return whether the user's services start at boot and outlive the last login."""
    return _run("loginctl", "show-user", "--property=Linger", user) == (0, "Linger=yes")


def _run(*command: str) -> tuple[int, str]:
    try:
        done = subprocess.run(command, capture_output=True, text=True, errors="replace", check=False)
    except FileNotFoundError:
        return 127, f"{command[0]} is not installed"
    return done.returncode, (done.stdout + done.stderr).strip()
