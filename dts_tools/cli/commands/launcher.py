"""`dts launcher`: builds the small C library with which agents start programs."""

import click

from dts_tools.cli.errors import CommandError
from dts_tools.cli.groups import Group
from dts_tools.cli.options import json_option
from dts_tools.output.console import print_json


@click.group(cls=Group, short_help="Build the optional library that starts programs faster.")
def launcher() -> None:
    """The launcher is a small C library. With it, agents need less processor time to start a program.

    It is optional: without it, agents use glibc 2.39 or later, or move each program into its control group after its
    start. `dts doctor` shows which way is used. Agents never compile it themselves.

    \b
    Examples:
      dts launcher install
    """


@launcher.command(short_help="Compile the launcher for this user.")
@json_option
def install(as_json: bool) -> None:
    """Compile the launcher, unless it is installed already. This needs Linux on x86-64 and a C compiler (cc).

    Run it as the user of the agents, also after an upgrade of dts. The file is stored in $XDG_CACHE_HOME/dts/launch
    (~/.cache/dts/launch). Agents load it when they start.

    \b
    Examples:
      dts launcher install
      runuser -u dts -- dts launcher install

    \b
    Exit codes: 0 it is installed · 1 it can't be compiled or loaded here
    """
    from common.executors.launch.compiled import NotCompiled, compile_and_load, compiled_file

    try:
        compile_and_load()
    except NotCompiled as error:
        raise CommandError(f"{error}. Agents also work without the launcher.") from error
    if as_json:
        print_json({"path": str(compiled_file())})
    else:
        click.echo(f"The launcher is installed in {compiled_file()}. Agents use it from their next start.")
