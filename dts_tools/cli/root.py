"""The command `dts`: finds its subcommands, groups them in the help, and ends with a documented exit code.

Another package adds a command with an entry point in the group `dts.commands` that names a click command, and a
plug-in with `COMMANDS` in its commands.py. Such a module should import only click and the standard library at its top,
because `dts help` loads all commands.
"""

import contextlib
import os
import sys
from collections.abc import Callable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from itertools import takewhile
from pathlib import Path
from typing import TYPE_CHECKING, Any, TextIO

import click

from common.process.plugins import installed_entry_points, plugin_module, plugin_packages
from common.process.release import DISTRIBUTION
from dts_tools.cli.commands import COMMANDS, COMPLETE
from dts_tools.cli.errors import print_error, report_error
from dts_tools.cli.groups import Group, command_meant
from dts_tools.cli.interrupts import interrupts
from dts_tools.cli.words import BORROWED, OPTION_ADVICE
from dts_tools.output.exit_codes import EXIT_HELP, ExitCode

if TYPE_CHECKING:
    from importlib.metadata import EntryPoint

GROUP = "dts.commands"
SHOW_CURSOR = "\x1b[?25h"
SECTIONS = {
    "Runs": (
        "submit",
        "run",
        "list",
        "get",
        "logs",
        "wait",
        "cancel",
        "retry",
        "backfill",
        "approve",
        "reject",
        "artifacts",
        "late",
    ),
    "Jobs and schedules": ("apply", "job", "schedule", "workflow", "calendar", "secret", "hook", "notify"),
    "Server": (
        *("server", "service", "status", "silence", "doctor", "agent", "login", "whoami", "logout", "token"),
        *("session", "project", "audit", "backup", "restore", "archive"),
    ),
    "Learn and look": (
        "tiny",
        "demo",
        "learn",
        "read",
        "diff",
        "replay",
        "verify",
        "simulate",
        "look",
        "trace",
        "docs",
    ),
    "Run a stage": ("up", "ps", "env", "fault", "down", "infra"),
}
"""The order of the commands in `dts help`. Commands that are not listed here follow under "More"."""
FIRST_SCREEN = """\
Usage: dts COMMAND [ARGS]...

Start    submit         run a command, a script or a function
         run            run a job with parameters
Follow   list           list tasks, newest first
         get, logs      show a run's status and result, or print its output
         wait           wait for the end of a run
         cancel, retry  stop a run, or run again what failed
         approve        let a run start that waits for approval
Define   apply          store jobs and schedules from files
         job, schedule  list, show and remove them
Operate  server         run all of dts on this machine
         login          connect to a server
         status         show what is wrong, and what to do
Learn    tiny           run a stage's tiny version; begin with `dts tiny 1`
         learn          write the parts of a scheduler yourself
         demo           start a stage, and watch it work, fail and recover
         read           show a stage's real code beside the course's solution
         replay, verify check the demos' claims, without servers or on a stage
         simulate       search simulated clusters for bugs, with random faults

`dts help` lists all commands, and `dts COMMAND --help` explains one.
`dts docs` is the manual, and `dts --version` prints the version.
"""


@dataclass(frozen=True)
class BuiltinCommand:
    """A command of dts. It has the part of an EntryPoint that is used here."""

    name: str
    value: str
    dist = None

    def load(self) -> object:
        module, _, name = self.value.partition(":")
        return getattr(import_module(module), name)


class RootGroup(Group):
    """A group that loads each command when it is needed."""

    def list_commands(self, ctx: click.Context) -> list[str]:
        known = [name for names in SECTIONS.values() for name in names]
        found = self._entries()
        return [name for name in known if name in found] + sorted(found.keys() - set(known))

    def get_command(self, ctx: click.Context, cmd_name: str) -> click.Command | None:
        entry = self._entries(cmd_name).get(cmd_name)
        if entry is None and cmd_name in BORROWED:
            return Group(cmd_name, help=f"Takes these commands of dts: {BORROWED[cmd_name]}.")
        return entry if entry is None or isinstance(entry, click.Command) else _load(entry)

    def format_help(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        formatter.write(FIRST_SCREEN)

    def format_commands(self, ctx: click.Context, formatter: click.HelpFormatter) -> None:
        names = self.list_commands(ctx)
        sectioned = {name for section in SECTIONS.values() for name in section}
        sections = {**SECTIONS, "More": tuple(name for name in names if name not in sectioned)}
        width = formatter.width - max(map(len, names), default=0) - 6
        for title, members in sections.items():
            rows = [(name, self._short_help(ctx, name, width)) for name in members if name in names]
            if rows:
                with formatter.section(title):
                    formatter.write_dl(rows)

    def main(  # type: ignore[override]  # click overloads it by standalone_mode; the behaviour is the same
        self,
        args: Sequence[str] | None = None,
        prog_name: str | None = None,
        *,
        standalone_mode: bool = True,
        **extra: Any,
    ) -> Any:
        """Run one command line. In standalone mode, end the process with the exit code from `_run_and_flush`."""
        if not standalone_mode:
            return super().main(args, prog_name, standalone_mode=False, **extra)
        words = list(sys.argv[1:] if args is None else args)
        return sys.exit(_run_and_flush(lambda: self._run(words, prog_name or "dts", extra)))

    def _run(self, words: list[str], prog_name: str, extra: dict[str, Any]) -> int:
        """Like click's own `main`, but without its exit codes: click uses the same one for every error."""
        completion_request = os.environ.get(COMPLETE)
        if completion_request:
            from click.shell_completion import shell_complete

            return shell_complete(self, extra, prog_name, COMPLETE, completion_request)
        try:
            with self.make_context(prog_name, words, **extra) as ctx:
                self.invoke(ctx)
            return ExitCode.OK
        except click.exceptions.Exit as end:
            return end.exit_code
        except click.UsageError as error:
            if advice := _advice(error, words):
                raise click.UsageError(f"{error.message}\n{advice}", error.ctx) from None
            raise

    def _short_help(self, ctx: click.Context, name: str, width: int) -> str:
        command = self.get_command(ctx, name)
        return command.get_short_help_str(width) if command else ""

    def _entries(self, wanted: str = "") -> Mapping[str, BuiltinCommand | EntryPoint | click.Command]:
        """Return all commands; if `wanted` is one of dts, those of dts are enough."""
        return OWN if wanted in OWN else _all_commands()


OWN = {name: BuiltinCommand(name, value) for name, value in COMMANDS.items()}


@cache
def _all_commands() -> Mapping[str, BuiltinCommand | EntryPoint | click.Command]:
    entries = installed_entry_points().select(group=GROUP)
    return {**{entry.name: entry for entry in entries}, **dict(_plugin_commands()), **OWN}


def _plugin_commands() -> Iterator[tuple[str, BuiltinCommand | click.Command]]:
    for package in plugin_packages():
        try:
            module = plugin_module(package, "commands")
            yield from ((command.name, command) for command in getattr(module, "COMMANDS", ()))
        except Exception:  # noqa: BLE001  one broken plug-in must not break the other commands
            # A command with the plug-in's name loads it again, and prints the reason.
            name = package.rpartition(".")[2]
            yield name, BuiltinCommand(name, f"{package}.commands:COMMANDS")


def _load(entry: BuiltinCommand | EntryPoint) -> click.Command:
    """Load the command of an entry point. If that fails, return a command that prints the reason when it is run."""
    try:
        command = entry.load()
    except Exception as error:  # noqa: BLE001  one broken module must not break the other commands
        return _broken_command(entry, f"{type(error).__name__}: {error}")
    return command if isinstance(command, click.Command) else _broken_command(entry, "not a click command")


def _broken_command(entry: BuiltinCommand | EntryPoint, why: str) -> click.Command:
    def refuse(**_: object) -> None:
        package = entry.dist.name if entry.dist else entry.value
        print_error(f"the command {entry.name!r} of {package} ({entry.value}) can't be loaded: {why}")
        raise click.exceptions.Exit(ExitCode.USAGE)

    settings = {"ignore_unknown_options": True}
    rest = click.Argument(["rest"], nargs=-1, type=click.UNPROCESSED)
    return click.Command(
        entry.name, callback=refuse, params=[rest], short_help="(can't be loaded)", context_settings=settings
    )


def _advice(error: click.UsageError, words: Sequence[str]) -> str:
    """Return a further sentence if a command line was guessed from other programs, like `dts list jobs`."""
    if not error.ctx or isinstance(error.ctx.command, click.Group):
        return ""
    name = error.ctx.command.name
    if isinstance(error, click.NoSuchOption):
        found = OPTION_ADVICE.get(f"{name} {error.option_name}") or OPTION_ADVICE.get(error.option_name)
    else:
        extra = "unexpected extra argument" in error.message  # click has no class for this error
        found = (command_meant(error.ctx, words[1:]) or OPTION_ADVICE.get(f"{name} ARGUMENT")) if extra else ""
    return found or ""


def _run_and_flush(run: Callable[[], int]) -> int:
    """Run the command line and return its exit code, even if the last output can't be written."""
    code = _exit_code_of(run)
    for stream in (sys.stdout, sys.stderr):
        try:
            stream.flush()
        except OSError, ValueError:
            _redirect_to_null(stream)
    return code


def _exit_code_of(run: Callable[[], int]) -> int:
    """Run the command line and turn every error into an exit code, with a message if one is needed."""
    try:
        with interrupts() as noted:
            return _code_unless_interrupted(run, noted)
    except KeyboardInterrupt:
        # It came while an error, or an earlier Ctrl-C, was reported.
        return ExitCode.INTERRUPTED


def _code_unless_interrupted(run: Callable[[], int], noted: Sequence[int]) -> int:
    try:
        with _lenient_output():
            code = run()
            sys.stdout.flush()
        return code
    except BrokenPipeError:
        return ExitCode.PIPE_CLOSED
    except KeyboardInterrupt, click.Abort:
        return _interrupted()
    except click.ClickException as error:
        error.show()
        return error.exit_code
    except Exception as error:  # noqa: BLE001  the outermost handler
        # Libraries written in other languages turn a Ctrl-C into their own errors.
        return _interrupted() if noted else report_error(error)


def _interrupted() -> int:
    with contextlib.suppress(OSError):
        click.echo(err=True)
        for stream in (sys.stdout, sys.stderr):
            if stream.isatty():
                # An interrupted animation may have left the cursor hidden.
                stream.write(SHOW_CURSOR)
    return ExitCode.INTERRUPTED


@contextlib.contextmanager
def _lenient_output() -> Iterator[None]:
    """Escape characters that the terminal's encoding lacks, instead of failing half-way through."""
    for stream in (sys.stdout, sys.stderr):
        if hasattr(stream, "reconfigure"):
            stream.reconfigure(errors="backslashreplace")
    yield


def _redirect_to_null(stream: TextIO) -> None:
    """Redirect a broken stream to /dev/null, so that the interpreter prints no error when it exits."""
    with contextlib.suppress(OSError, ValueError):
        os.dup2(os.open(os.devnull, os.O_WRONLY), stream.fileno())


def _open_closed_streams() -> None:
    """Replace streams that the caller closed, for example with `>&-`, by /dev/null."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            setattr(sys, name, Path(os.devnull).open(mode))  # noqa: SIM115  open until the end


@click.group(
    "dts",
    cls=RootGroup,
    invoke_without_command=True,
    context_settings={"help_option_names": ["-h", "--help"], "max_content_width": 100},
)
@click.version_option(package_name=DISTRIBUTION, prog_name="dts")
@click.pass_context
def root(ctx: click.Context) -> None:
    """Schedule and run tasks on many machines, and learn how such a system is built, stage by stage."""
    if ctx.invoked_subcommand is None:
        from dts_tools.demo.engine.texts import language_of, load
        from dts_tools.learning_path.directions import TEXTS, where_to_begin

        texts = load(TEXTS, language_of())
        click.echo("\n\n".join((texts("about"), where_to_begin(language_of()), texts("more"))))


@click.command(
    "help", short_help="List all commands, or explain one.", context_settings={"ignore_unknown_options": True}
)
@click.argument("words", metavar="[COMMAND]...", nargs=-1)
@click.pass_context
def help_command(ctx: click.Context, words: Sequence[str]) -> None:
    """List all commands, or explain one. In all groups, the verbs are add, list, get, set and remove.

    \b
    Example:
      dts help schedule add
    """
    if path := list(takewhile(lambda word: not word.startswith("-"), words)):
        root.invoke(root.make_context("dts", [*path, "--help"]))
    formatter = ctx.make_formatter()
    root.format_commands(ctx, formatter)
    formatter.write_paragraph()
    formatter.write_text(f"Exit codes: {EXIT_HELP}.")
    click.echo(formatter.getvalue(), nl=False)


def main() -> None:
    """The console script `dts`."""
    _open_closed_streams()
    root.main(prog_name="dts")
