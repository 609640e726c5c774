"""The output of the commands that manage a cluster: its members, their changes of state, and errors."""

import math
import os
import signal
import sys
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import TYPE_CHECKING

import click

from dts_tools.cli.errors import CommandError
from dts_tools.cli.interrupts import interrupt
from dts_tools.output.console import Cell, many_lines, on_terminal, print_line, print_note, print_table, terminal
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from dts_tools.lab.cluster.cluster import Cluster
    from dts_tools.lab.cluster.teardown import TeardownResult
    from dts_tools.lab.errors import LabError
    from dts_tools.lab.home import ClusterMember, Home

STATE_STYLES = {"running": "green", "frozen": "cyan", "stopped": "yellow", "dead": "bold red"}


def watch_cluster(cluster: Cluster, present: Callable[[Cluster], None], hint: str) -> None:
    """Present the cluster, then print each change of a member's state. Blocks until Ctrl-C or `dts down`."""
    from dts_tools.lab.errors import NotUp

    try:
        seen: Mapping[str, str] = _states(cluster)
        present(cluster)
        print_note(hint)
        while True:
            seen = _next_states(cluster, seen)
    except NotUp:
        print_note("The cluster was stopped by another command.")
    except KeyboardInterrupt:
        print_note("")


def _next_states(cluster: Cluster, seen: Mapping[str, str]) -> Mapping[str, str]:
    from dts_tools.lab.until import until

    until(lambda: _states(cluster) != seen, within=math.inf, every=0.2)
    now = _states(cluster)
    for name in (name for name in now if now[name] != seen[name]):
        print_note(f"{name} is", Cell(now[name], STATE_STYLES[now[name]]))
    return now


def _states(cluster: Cluster) -> dict[str, str]:
    return {member.name: member.state for member in cluster.members()}


def take_down(cluster: Cluster, *, keep_data: bool = False) -> None:
    """Stop the cluster, and print what was stopped."""
    with spinner() as show_text:
        show_text("stopping ...")
        taken = cluster.down(keep_data=keep_data)
    print_note(f"Stopped {_listed(taken)}." if _listed(taken) else "Nothing was running here.")


def stop_and_delete(home: Home, command: str, *, keep_data: bool, delete_data: bool) -> None:
    """Carry out `dts down` or `dts infra down`; `command` is "dts" or "dts infra". Says what happens to the data."""
    from dts_tools.lab.cluster.cluster import Cluster
    from dts_tools.lab.cluster.contents import contents_of

    if keep_data and delete_data:
        raise click.UsageError("Give either --keep-data or --delete-data.")
    deletes = home.data.is_dir() and not keep_data and (delete_data or home.run.is_dir())
    contents = contents_of(home) if deletes else None
    what = f"the data in {home.data}, with {contents or 'all its tasks and schedules'}"
    if deletes and not delete_data and (not contents or contents.schedules) and _can_ask():
        print_note(f"This deletes {what}." + ("" if contents else " Redis does not answer, so they can't be counted."))
        if not click.confirm("Delete it?", err=True):
            raise CommandError(f"nothing was stopped or deleted; `{command} down --keep-data` stops and keeps the data")
    take_down(Cluster(home), keep_data=not deletes and home.data.is_dir())
    if deletes:
        home.remove_kept_data()
    if deletes and not home.data.is_dir():
        print_note(f"Deleted {what}.")
    note_kept_data(home, command)


def _can_ask() -> bool:
    """Return whether somebody can see a question and answer it. A job in the background would be suspended."""
    try:
        return sys.stderr.isatty() and os.tcgetpgrp(sys.stdin.fileno()) == os.getpgrp()
    except OSError, ValueError, AttributeError:
        return False


def note_stopped(cluster: Cluster, home: Home, command: str) -> None:
    """Print what was stopped at the end of a run in the foreground, and where its data is."""
    if stopped := _listed(cluster.stopped):
        print_note(f"Stopped {stopped}.")
        note_kept_data(home, command)


def note_kept_data(home: Home, command: str) -> None:
    """Print how to use or delete the data of a stopped cluster, if there is any."""
    if home.data.is_dir():
        print_note(
            f"Data is kept in {home.data}; the next `{command} up` here uses it, "
            f"`{command} down --delete-data` deletes it."
        )


def note_cleared(cluster: Cluster) -> None:
    """Print which processes of a crashed cluster were ended before this one started, if any."""
    if cleared := _listed(cluster.cleared):
        print_note(f"A part of the earlier cluster had crashed. Stopped the rest first: {cleared}.")


def _listed(taken: TeardownResult) -> str:
    strays = f"{taken.strays} leftover processes" if taken.strays else ""
    return " and ".join(filter(None, (", ".join(taken.members), strays)))


def show(cluster: Cluster | Home) -> None:
    """Print a table of all members. A Home loads faster than a Cluster."""
    members = cluster.members()
    if on_terminal():
        print_line(cluster.title)
    rows = [
        (member.name, member.role, str(_pid(member) or "-"), Cell(member.state, STATE_STYLES[member.state]))
        for member in members
    ]
    print_table(("name", "role", "pid", "state"), rows)


def record(member: ClusterMember) -> dict[str, object]:
    """Return a member as a JSON object."""
    return {"name": member.name, "role": member.role, "pid": _pid(member), "state": member.state}


def _pid(member: ClusterMember) -> int | None:
    return member.pid if member.state in ("running", "frozen") else None


@contextmanager
def spinner() -> Iterator[Callable[[str], None]]:
    """Show a progress line on stderr, but not in a pipe. Yields a function that sets its text."""
    if not sys.stderr.isatty():
        yield lambda _: None
        return
    with terminal(sys.stderr).status("") as status:
        yield status.update


@contextmanager
def starting(home: Path) -> Iterator[Callable[[str], None]]:
    """Show which members are being started, and print a note if data of an earlier cluster is used."""
    from dts_tools.lab.errors import LabError
    from dts_tools.lab.home import Home

    kept, crashed = Home(home).data.is_dir(), None
    with suppress(LabError):
        crashed = Home(home).read()
    with spinner() as show_text:
        yield lambda names: show_text(f"starting {names} ...")
    if kept:
        print_note("It uses the data that an earlier cluster kept here.")
    if crashed and crashed.stage > 1 and Home(home).read().stage == 1:
        print_note(
            f"warning: that was stage {crashed.stage}. Stage 1 does not take over the tasks that other agents were "
            f"running; `dts down --keep-data`, then `{crashed.up_command}` does."
        )


@contextmanager
def signals_as_interrupt() -> Iterator[None]:
    """Handle SIGTERM, and the SIGHUP of a closed terminal, like Ctrl-C."""
    # Ignored signals stay ignored, because nohup and shells use that for processes that should continue.
    before = {
        number: signal.signal(number, interrupt)
        for number in (signal.SIGTERM, signal.SIGHUP)
        if signal.getsignal(number) is not signal.SIG_IGN
    }
    try:
        yield
    finally:
        for number, handler in before.items():
            signal.signal(number, handler)


@contextmanager
def translating_errors(start_failed: ExitCode = ExitCode.FAILED) -> Iterator[None]:
    """Convert errors of the cluster to a message and the exit code that the command's help documents.

    `start_failed` is the code if a member did not start.
    """
    from dts_tools.lab.errors import LabError

    try:
        yield
    except LabError as error:
        raise _command_error(error, start_failed) from error


def _command_error(error: LabError, start_failed: ExitCode) -> CommandError:
    from dts_tools.lab import errors

    codes = {
        errors.StartFailed: start_failed,
        errors.StopTimeout: ExitCode.FAILED,
        errors.AlreadyUp: ExitCode.REFUSED,
        errors.WrongState: ExitCode.REFUSED,
        errors.NotUp: ExitCode.NOT_FOUND,
        errors.NoSuchMember: ExitCode.NOT_FOUND,
        errors.MissingServer: ExitCode.UNREACHABLE,
        errors.NoFreePort: ExitCode.UNREACHABLE,
        errors.DownloadFailed: ExitCode.UNREACHABLE,
        errors.WrongChecksum: ExitCode.FAILED,
    }
    text = str(error)
    if isinstance(error, errors.StartFailed) and error.log:
        click.echo(many_lines(error.log), err=True)
        text = f"{error.what}; the last lines of its log are above"
    return _ClusterError(text, codes.get(type(error), ExitCode.USAGE))


class _ClusterError(CommandError):
    def __init__(self, text: str, code: ExitCode) -> None:
        super().__init__(text)
        self.exit_code = code  # type: ignore[misc]  # click declares it for the class, but reads it from the instance
