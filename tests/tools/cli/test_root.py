"""The command `dts` itself: its help, how it finds subcommands, and its exit codes."""

import os
import re
import signal
import subprocess
import sys
from collections.abc import Callable, Iterator
from itertools import dropwhile
from pathlib import Path

import click
import pytest
from click.testing import CliRunner, Result

from common.domain.errors import (
    BadSetting,
    CorruptTask,
    DtsError,
    DuplicateAgent,
    InvalidTask,
    Unanswered,
    Unavailable,
    UnsafeServer,
)
from common.process.plugins import plugin_modules
from dts_tools.cli.interrupts import interrupt
from dts_tools.cli.root import OWN, SECTIONS, RootGroup, help_command, root
from dts_tools.output.exit_codes import ExitCode

DTS = Path(sys.executable).with_name("dts")


class Entry:
    """An entry point without an installed package."""

    dist = None
    value = "elsewhere:command"

    def __init__(self, name: str, loaded: object) -> None:
        self.name = name
        self._loaded = loaded

    def load(self) -> object:
        if isinstance(self._loaded, Exception):
            raise self._loaded
        return self._loaded


@pytest.fixture
def run_with(monkeypatch: pytest.MonkeyPatch) -> Callable[..., Result]:
    """Run `dts ARGS` with only the given commands."""

    def run(commands: dict[str, object], *args: str) -> Result:
        entries = {name: Entry(name, loaded) for name, loaded in commands.items()}
        monkeypatch.setattr(RootGroup, "_entries", lambda *_: entries)
        return CliRunner().invoke(root, args, prog_name="dts")

    return run


def raising(error: BaseException) -> click.Command:
    def callback() -> None:
        raise error

    return click.Command("act", callback=callback)


def all_commands() -> Iterator[tuple[str, click.Command]]:
    def inside(path: str, group: click.Group) -> Iterator[tuple[str, click.Command]]:
        context = click.Context(group, info_name=path)
        for name in group.list_commands(context):
            command = group.get_command(context, name)
            assert command is not None
            yield f"{path} {name}", command
            if isinstance(command, click.Group):
                yield from inside(f"{path} {name}", command)

    return inside("dts", root)


COMMANDS = dict(all_commands())


def test_the_first_help_fits_one_screen_and_says_how_to_see_all_commands() -> None:
    first, whole = (CliRunner().invoke(root, word, prog_name="dts").stdout for word in ("--help", "help"))
    assert len(first.splitlines()) < 24
    assert max(map(len, first.splitlines())) <= 80
    assert "`dts help` lists all" in first
    named = {name for line in first.split("\n\n")[1].splitlines() for name in line[9:23].strip().split(", ")}
    listed = set(re.findall(r"^  (\w+)  ", whole, re.MULTILINE))
    assert {"tiny", "demo", "learn", "read", "replay", "verify", "simulate"} < named
    assert named < listed == {path.split()[1] for path in COMMANDS}
    assert "Exit codes:" in whole


def test_submit_shows_its_common_options_first() -> None:
    text = CliRunner().invoke(root, "help submit", prog_name="dts").stdout
    assert "Common options:\n  -w, --wait" in text
    assert text.index("\n  --timeout") < text.index("More options:") < text.index("\n  --backoff")


def test_options_for_the_connection_come_last() -> None:
    for path, command in COMMANDS.items():
        options = [
            option.opts[-1] for option in command.params if isinstance(option, click.Option) and not option.hidden
        ]
        last = dropwhile(lambda name: name not in ("--redis-url", "--api-url"), options)
        assert set(last) <= {"--redis-url", "--api-url", "--data"}, path


@pytest.mark.parametrize("path", COMMANDS)
def test_every_command_has_a_short_help_and_an_example(path: str) -> None:
    command = COMMANDS[path]
    assert re.match(r"[A-Z].*\.$", command.get_short_help_str(200))
    with click.Context(command, info_name=path) as context:
        shown = command.get_help(context)
    assert "\\b" not in shown
    assert re.search(rf"^ +(?:\S.*)?{path}\b", shown, re.MULTILINE), f"no example in `{path} --help`:\n{shown}"


@pytest.mark.parametrize(("command", "printed"), [("help", "Runs:"), ("ps", "`dts status`")])
def test_help_and_ps_import_no_heavy_library(command: str, printed: str, tmp_path: Path) -> None:
    code = (
        "import sys\n"
        "from dts_tools.cli.root import main\n"
        f"sys.argv = ['dts', '{command}']\n"
        "try:\n    main()\n"
        "finally:\n    print(*sys.modules, file=sys.stderr)"
    )
    environment = {**os.environ, "DTS_HOME": str(tmp_path)}
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, check=True, env=environment)
    assert printed in done.stdout + done.stderr
    assert not {"redis", "pydantic", "rich", "psutil", "asyncio", "logging"} & set(done.stderr.split())


def test_each_command_of_stage_5_is_found_without_loading_all_plugins() -> None:
    modules = [module for module in plugin_modules("commands") if module.__name__.startswith("stage5_ops.")]
    offered = {command.name: command for module in modules for command in getattr(module, "COMMANDS", ())}
    listed = {name: entry.load() for name, entry in OWN.items() if entry.value.startswith("stage5_ops.")}
    del listed["monitor"]  # It belongs to no plug-in.
    assert listed == offered, "list it in dts_tools/cli/commands/__init__.py"


def test_version_is_that_of_the_package() -> None:
    assert re.fullmatch(r"dts, version \d+\.\d+\.\d+\n", CliRunner().invoke(root, ["--version"]).stdout)


def test_an_unknown_command_is_answered_with_the_nearest_one() -> None:
    result = CliRunner().invoke(root, ["submitt", "echo hi"], prog_name="dts")
    assert result.exit_code == ExitCode.USAGE
    assert "Unknown command 'submitt'. Did you mean 'submit'?" in result.stderr


def test_commands_of_other_packages_are_in_their_own_section(run_with: Callable[..., Result]) -> None:
    text = run_with({"get": raising(DtsError()), "other": raising(DtsError()), "help": help_command}, "help").stdout
    assert text.index("Runs:") < text.index("get") < text.index("More:") < text.index("other")
    assert "Learn and look" not in text
    assert "Learn and look" in SECTIONS


@pytest.mark.parametrize("loaded", [ImportError("No module named 'elsewhere'"), "no command"])
def test_a_command_that_can_not_be_loaded_does_not_affect_others(
    run_with: Callable[..., Result], loaded: object
) -> None:
    helped = run_with({"get": raising(DtsError()), "other": loaded, "help": help_command}, "help")
    assert helped.exit_code == ExitCode.OK
    assert re.search(r"other +\(can't be loaded\)", helped.stdout)
    refused = run_with({"other": loaded}, "other", "--some", "thing")
    assert refused.exit_code == ExitCode.USAGE
    assert refused.stderr.startswith("dts: the command 'other' of elsewhere:command")


ENDINGS: list[tuple[BaseException, ExitCode, str]] = [
    (InvalidTask("content: must not be empty"), ExitCode.USAGE, "dts: content: must not be empty."),
    (BadSetting("DTS_SLOTS: input should be greater"), ExitCode.USAGE, "dts: DTS_SLOTS"),
    (CorruptTask("task 'x' can't be read back"), ExitCode.USAGE, "redis-cli"),
    (DuplicateAgent("agent-1 lives"), ExitCode.REFUSED, "agent-1 lives"),
    (UnsafeServer("it evicts"), ExitCode.UNREACHABLE, "it evicts"),
    (Unavailable("Redis is unavailable"), ExitCode.UNREACHABLE, "Check that this server is running"),
    (Unanswered("Redis is unavailable"), ExitCode.UNREACHABLE, "The request may have been carried out"),
    (PermissionError(13, "Permission denied", "/x"), ExitCode.USAGE, "'/x'"),
    (DtsError("text with \x1b[2J"), ExitCode.USAGE, r"text with \x1b[2J."),
    (KeyboardInterrupt(), ExitCode.INTERRUPTED, ""),
    (ZeroDivisionError("1/0"), ExitCode.BUG, "Traceback"),
    (KeyError("nextCursor"), ExitCode.BUG, "If the server is older than this command, upgrade the server."),
]


@pytest.mark.parametrize(("error", "code", "message"), ENDINGS, ids=lambda value: type(value).__name__)
def test_each_error_ends_with_its_exit_code_and_a_message(
    run_with: Callable[..., Result], error: BaseException, code: ExitCode, message: str
) -> None:
    result = run_with({"act": raising(error)}, "act")
    assert result.exit_code == code
    assert message in result.stderr
    assert result.stdout == ""
    if code is not ExitCode.BUG:
        assert "Traceback" not in result.stderr
        assert len(result.stderr.splitlines()) == 1


@pytest.mark.parametrize("error", [KeyboardInterrupt(), DtsError("no")], ids=["Ctrl-C", "error"])
def test_ctrl_c_during_the_last_message_shows_no_stack_trace(
    run_with: Callable[..., Result], monkeypatch: pytest.MonkeyPatch, error: BaseException
) -> None:
    monkeypatch.setattr("click.echo", lambda *_, **__: interrupt(signal.SIGINT, None))
    result = run_with({"act": raising(error)}, "act")
    assert (result.exit_code, result.stderr) == (ExitCode.INTERRUPTED, "")


def test_further_lines_of_an_error_follow_the_first(run_with: Callable[..., Result]) -> None:
    result = run_with({"act": raising(DtsError("agent-1 ended; its log ends:\nline 1\nline\x1b 2"))}, "act")
    assert result.stderr == "dts: agent-1 ended; its log ends:\nline 1\nline\\x1b 2\n"


def test_a_command_chooses_its_exit_code(run_with: Callable[..., Result]) -> None:
    def callback() -> None:
        click.get_current_context().exit(ExitCode.NOT_FOUND)

    assert run_with({"act": click.Command("act", callback=callback)}, "act").exit_code == ExitCode.NOT_FOUND


@pytest.mark.parametrize("arguments", [["--help"], ["completion", "bash"], ["submit", "--help"]])
def test_a_closed_pipe_ends_it_silently(arguments: list[str]) -> None:
    reading, writing = os.pipe()
    os.close(reading)
    try:
        done = subprocess.run([DTS, *arguments], stdout=writing, stderr=subprocess.PIPE, check=False)
    finally:
        os.close(writing)
    assert (done.returncode, done.stderr) == (ExitCode.PIPE_CLOSED, b"")


UNREACHABLE = "list --redis-url redis://127.0.0.1:1"
STREAMS = [
    ("--help >&-", ExitCode.OK, ""),
    ("--help >/dev/full", ExitCode.USAGE, "No space left on device"),
    (f"{UNREACHABLE} 2>&-", ExitCode.UNREACHABLE, ""),
    (f"{UNREACHABLE} 2>/dev/full", ExitCode.UNREACHABLE, ""),
    ("submit - <&-", ExitCode.USAGE, "content: must not be empty"),
]


@pytest.mark.long
@pytest.mark.parametrize(("words", "code", "message"), STREAMS)
def test_closed_or_full_streams_cause_no_crash(words: str, code: ExitCode, message: str) -> None:
    environ = {**os.environ, "DTS_REDIS_URL": "redis://127.0.0.1:1"}
    done = subprocess.run(["sh", "-c", f'"$0" {words}', DTS], env=environ, capture_output=True, text=True, check=False)
    assert done.returncode == code
    assert message in done.stderr
    assert "Traceback" not in done.stderr
