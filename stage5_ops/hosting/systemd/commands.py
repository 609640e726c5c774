"""`dts service`: installs and removes the systemd units of the server and of an agent."""

import os
import shlex
import sys
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import click

from dts_tools.cli.errors import NotFound, Refused
from dts_tools.cli.groups import Group
from dts_tools.cli.options import json_option
from dts_tools.output.console import print_json, print_note
from stage5_ops.base.data_option import data_option
from stage5_ops.base.untrusted_option import untrusted_option

if TYPE_CHECKING:
    from stage5_ops.hosting.systemd.scope import Scope
    from stage5_ops.hosting.systemd.server_options import ServerOptions
    from stage5_ops.hosting.systemd.units import Unit

FILE = click.Path(exists=True, dir_okay=False, path_type=Path)


def _install_options(command: Callable[..., Any]) -> Callable[..., Any]:
    for option in (
        json_option,
        click.option("--print", "only_print", is_flag=True, help="Print the unit, and change nothing."),
        click.option("--env-file", type=FILE, help="Settings and secrets, as NAME=value. Default: see above."),
        click.option("--now", is_flag=True, help="Start or restart it now, and start it at every boot."),
        untrusted_option,
    ):
        command = option(command)
    return command


@click.group(cls=Group, short_help="Run the server or an agent under systemd.")
def service() -> None:
    """Run the server or an agent under systemd, which starts it at boot and after a crash.

    \b
    Examples:
      dts service install server --now
      dts service install agent https://dts.example.com:8443 TOKEN --now
      dts service uninstall agent
    """


@service.group(short_help="Write a systemd unit.")
def install() -> None:
    """Write a systemd unit. Root gets a system service, whose tasks run without root; others get a user service.

    \b
    Examples:
      dts service install server --now
      dts service install agent --print
    """


@install.command("server", short_help="Install `dts server` as a service.")
@click.argument("url", required=False)
@click.argument("token", required=False)
@data_option
@click.option("--listen", metavar="HOST:PORT", help="The address of the API and the console.")
@click.option("--private-address", metavar="IP[:PORT]", help="Be a member of a cluster, at this private address.")
@click.option("--advertise", metavar="URL", help="The address at which agents and clients reach this very server.")
@click.option("--certificate", type=FILE, help="The certificate for HTTPS.")
@click.option("--key", type=FILE, help="The key of that certificate.")
@click.option("--name", "names", metavar="HOST", multiple=True, help="A name by which clients reach it (repeatable).")
@click.option("--behind-proxy", is_flag=True, help="Allow plain HTTP, because a proxy adds TLS.")
@click.option("--no-agent", is_flag=True, help="Run no tasks on this machine.")
@click.option("--no-archive", is_flag=True, help="Keep ended tasks only in the store, for DTS_RETENTION.")
@click.option("--oidc-config", type=FILE, help="The login file; its client secret goes into the settings.")
@click.option(
    "--separate-agent/--no-separate-agent",
    default=None,
    help="Whether the local agent gets a unit of its own.  [default: yes; no for a user's --print]",
)
@_install_options
def install_server(
    data: Path | None, env_file: Path | None, url: str | None = None, token: str | None = None, **given: Any
) -> None:
    """Install `dts server`, with the options that you give here, as the service dts-server.

    Its agent becomes the service dts-local-agent, which outlives a restart of the server. The settings of both are in
    /etc/dts/server.env, or for a user in ~/.config/dts/server.env. To change options, run this command again with all
    of them; only --untrusted is kept.

    With the URL and TOKEN from `dts server token`, it joins that server first, and takes its port and its --name. It
    then has no agent, unless you give --separate-agent. Such a server, and each member of a cluster, keeps the options
    that you leave out later. With --listen, it keeps only --name, --private-address and whether it has an agent.

    \b
    Examples:
      dts service install server --now
      dts service install server --listen 0.0.0.0:8443 --now
      dts service install server https://10.0.0.1:8443 TOKEN --private-address 10.0.0.2 --now

    \b
    Exit codes: 0 installed · 2 wrong usage, or it didn't start · 4 another unit is in the way, or the join is refused
    · 5 no systemd, or no server
    """
    from stage5_ops.base.data_directory import DataDirectory
    from stage5_ops.hosting.server.joining.commands import run_join
    from stage5_ops.hosting.systemd.installation import uninstall_local_agent
    from stage5_ops.hosting.systemd.scope import current_scope
    from stage5_ops.hosting.systemd.server_service import ServerService

    how = {name: given.pop(name) for name in ("now", "only_print", "as_json", "untrusted")}
    _check_join(url, token, only_print=how["only_print"])
    scope, directory = current_scope(), DataDirectory(data)
    server = ServerService(scope, directory, (env_file or scope.config / "server.env").absolute())
    options = server.completed(_server_options(directory.path, given), joins=bool(token))
    if options.no_agent and how["untrusted"]:
        raise click.UsageError("With --no-agent, no tasks run here. Give --untrusted to each machine's agent instead.")
    separate = _has_agent_unit(scope, options, given["separate_agent"], only_print=how["only_print"])
    options = replace(options, separate_agent=separate)

    def before_writing() -> tuple[str, ...]:
        final = options
        if url and token:
            record = run_join(server.applicant(options), url, token)
            final = replace(options, listen=record.listen, names=record.names)
        as_typed = replace(final, separate_agent=given["separate_agent"])
        for note in (*server.option_notes(as_typed), *server.agent_notes(final)):
            print_note(note)
        if not final.separate_agent:
            uninstall_local_agent(scope)
        if token or final.private_address:
            print_note(f"The service runs: dts server {shlex.join(final.words())}")
        return server.units(final)[0].command

    _install(server.units(options), options.files, before_writing, data_given=bool(data), **how)


def _has_agent_unit(scope: Scope, options: ServerOptions, typed: bool | None, *, only_print: bool) -> bool:
    """Return whether the server's agent gets a unit of its own. `typed` is the option on this command line."""
    if options.no_agent:
        return False
    if not scope.account:
        # A user's units have the same account, so --print can show one file.
        return not only_print if options.separate_agent is None else options.separate_agent
    if typed is False:
        raise click.UsageError(
            f"With --no-separate-agent, tasks would run as the server's account {scope.account}, and could read its "
            "keys. Leave the option out, or give --no-agent."
        )
    return True


def _check_join(url: str | None, token: str | None, *, only_print: bool) -> None:
    if url is not None and not (url and token):
        raise click.UsageError("To join, give both the URL and the TOKEN that `dts server token` prints.")
    if token and only_print:
        raise click.UsageError("--print can't join. Run `dts server join` first, then this without URL and TOKEN.")


def _server_options(data: Path, given: dict[str, Any]) -> ServerOptions:
    """Check the options now, while the old service still runs."""
    from stage5_ops.access.login.config import checked_config
    from stage5_ops.base.cluster import own_private_address
    from stage5_ops.hosting.server.addresses import Address, advertised_url
    from stage5_ops.hosting.systemd.server_options import ServerOptions

    if bool(given["certificate"]) != bool(given["key"]):
        raise click.UsageError("--certificate and --key belong together; give both.")
    if given["no_agent"] and given["separate_agent"]:
        raise click.UsageError("--no-agent and --separate-agent exclude each other.")
    if given["oidc_config"]:
        checked_config(given["oidc_config"])
    # Links are not resolved: a renewed certificate often has a new target.
    readers: dict[str, Callable[[Any], object]] = dict.fromkeys(("certificate", "key", "oidc_config"), Path.absolute)
    readers |= {"listen": Address.parse, "private_address": own_private_address, "advertise": advertised_url}
    checked = {name: str(read(given[name])) for name, read in readers.items() if given[name] is not None}
    options: dict[str, Any] = given | checked
    return ServerOptions(data, **options)


@install.command("agent", short_help="Install an agent as a service.")
@click.argument("url", required=False)
@click.argument("token", required=False)
@click.option("--id", "name", help="With URL and TOKEN: the id of the agent.  [default: the host's name]")
@click.option(
    "--data",
    type=click.Path(file_okay=False, path_type=Path),
    metavar="DIR",
    help="For its credential, work files, and results that are not yet reported.",
)
@_install_options
def install_agent(
    url: str | None, token: str | None, name: str | None, data: Path | None, env_file: Path | None, **how: Any
) -> None:
    """Install an agent as the service dts-agent. With the URL and TOKEN from `dts agent token`, it joins first.

    Without them, it installs the agent that has joined with `dts agent join`. If there is none, it installs a direct
    agent, which needs DTS_REDIS_URL and DTS_RPC_SECRET. Settings are in /etc/dts/agent.env, or for a user in
    ~/.config/dts/agent.env. `dts docs agents` has the details.

    \b
    Examples:
      dts service install agent https://dts.example.com:8443 TOKEN --now
      dts service install agent --env-file /etc/dts/dts.env --print

    \b
    Exit codes: 0 installed · 2 wrong usage, or it didn't start · 4 another unit is in the way · 5 no systemd
    """
    from stage5_ops.hosting.systemd.installation import dts_program
    from stage5_ops.hosting.systemd.scope import current_scope
    from stage5_ops.hosting.systemd.units import Unit

    if (url or name) and not token:
        raise click.UsageError("To join, give both the URL and the TOKEN that `dts agent token` prints.")
    scope = current_scope()
    directory = (data or scope.state / "dts-agent").absolute()
    joined = bool(token) or _has_joined(directory)
    command: tuple[str, ...] = (sys.executable, "-P", "-m", "stage5_ops", "agent")
    if joined:
        command = (dts_program(), "agent", "run", "--data", str(directory))
    unit = Unit(scope, "agent", command, directory, (env_file or scope.config / "agent.env").absolute(), joined)

    def enroll() -> None:
        if url and token:
            options = {"data": directory, "id": name, "untrusted": how.get("untrusted")}
            _join(url, token, [f"--{option}={value}" for option, value in options.items() if value])

    _install([unit], (), enroll, data_given=data is not None, **how)


@service.command(short_help="Stop a service and remove its unit.")
@click.argument("role", type=click.Choice(["server", "agent"]))
@json_option
def uninstall(role: str, as_json: bool) -> None:
    """Stop the service, and remove its unit; for a server, also that of its agent. Data, settings and accounts stay.

    \b
    Examples:
      dts service uninstall server

    \b
    Exit codes: 0 removed · 2 no systemd · 3 not installed · 4 the unit was not written by dts
    """
    from stage5_ops.hosting.systemd import installation
    from stage5_ops.hosting.systemd.scope import current_scope

    with _exit_codes():
        path = installation.uninstall(current_scope(), role)
    if as_json:
        print_json({"removed": str(path)})
    else:
        print_note(f"Stopped dts-{role}, and removed {path}. Its data and its settings are kept.")


def _has_joined(directory: Path) -> bool:
    from stage5_ops.agents.joined.directory import AgentDirectory

    # With --print, the directory may be that of another user.
    return os.access(directory, os.X_OK) and AgentDirectory(directory).membership() is not None


def _join(url: str, token: str, options: Sequence[str]) -> None:
    """Run `dts agent join --no-run`. If that fails, exit with its code."""
    import subprocess

    from stage5_ops.hosting.systemd.installation import dts_program

    command = [dts_program(), "agent", "join", "--no-run", *options, "--", url, "-"]
    given = sys.stdin.readline() if token == "-" else token  # noqa: S105
    # Its advice on how to start the agent does not apply here.
    if code := subprocess.run(command, input=given, text=True, stdout=subprocess.DEVNULL, check=False).returncode:
        sys.exit(code)


def _install(
    units: Sequence[Unit],
    readable: Sequence[Path],
    before_writing: Callable[[], tuple[str, ...] | None],
    *,
    data_given: bool,
    now: bool,
    only_print: bool,
    as_json: bool,
    untrusted: str | None = None,
) -> None:
    """Install a service, and after it the unit of its local agent. `before_writing` runs after all checks."""
    from stage5_ops.hosting.systemd import installation
    from stage5_ops.hosting.systemd.next_steps import next_steps

    if only_print and now:
        raise click.UsageError("--print changes nothing, so it can't be used with --now.")
    untrusted = installation.choose_untrusted(units[0], untrusted)
    units = [replace(unit, untrusted=untrusted) for unit in units]
    first, paths = units[0], [str(unit.scope.unit_file(unit.role)) for unit in units]
    summary = {"unit": paths[0], "data": str(first.data), "envFile": str(first.environment_file), "started": now}
    summary |= {"agentUnit": paths[1]} if units[1:] else {}
    if only_print:
        # Like `systemctl cat`.
        several = "\n".join(f"# {path}\n{unit.text()}" for path, unit in zip(paths, units, strict=True))
        text = several if units[1:] else first.text()
        print_json({**summary, "text": text}) if as_json else click.echo(text, nl=False)
        if units[1:] and not as_json:
            print_note("These are two units. Save each in the file that the comment above it names.")
        return
    with _exit_codes():
        installation.install_all(units, readable, before_writing, data_given=data_given)
    if names := installation.left_behind(first, os.environ):
        print_note(f"The service doesn't get {', '.join(names)} from this shell. Set them in {first.environment_file}.")
    for line in next_steps(units, {unit.name: installation.start(unit) for unit in units if now}):
        print_note(line)
    if as_json:
        print_json(summary)


@contextmanager
def _exit_codes() -> Iterator[None]:
    from stage5_ops.hosting.systemd.errors import NotInstalled, UnitConflict

    try:
        yield
    except UnitConflict as error:
        raise Refused(str(error)) from error
    except NotInstalled as error:
        raise NotFound(str(error)) from error


COMMANDS = [service]
