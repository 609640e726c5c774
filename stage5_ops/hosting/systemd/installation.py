"""Checks a service, and writes and removes its files. It never deletes data or settings."""

import os
import shlex
import shutil
import sys
import sysconfig
from collections.abc import Callable, Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from common.clock import SystemClock
from common.domain.errors import BadSetting, Unready
from stage5_ops.base.environment_file import check_environment_file, names_in
from stage5_ops.hosting.systemd.account import check_program, check_readable, check_unwritable, ensure_account
from stage5_ops.hosting.systemd.errors import NotInstalled, UnitConflict
from stage5_ops.hosting.systemd.scope import TASK_ACCOUNT, Scope
from stage5_ops.hosting.systemd.systemctl import Systemctl
from stage5_ops.hosting.systemd.units import HEADER, LOCAL_AGENT, UNTRUSTED, Unit

AGENT_NEEDS = ("DTS_REDIS_URL", "DTS_RPC_SECRET")
CLIENT_SETTINGS = {"DTS_API_URL", "DTS_API_TOKEN", "DTS_API_TOKEN_FILE", "DTS_API_CA", "DTS_PROJECT"}
PROXY_VARIABLES = ("HTTPS_PROXY", "https_proxy")
NEW_ENVIRONMENT_FILE = """\
# Settings and secrets of {name}, as NAME=value. `dts docs settings` lists them.
# Put values with characters like $, & or # in single quotes. After a change: {restart}
"""
LOCAL_AGENT_NOTE = "# After a change of a setting for tasks, like DTS_SLOTS or DTS_UNTRUSTED, also: {restart}\n"


def dts_program() -> str:
    """Return the path of the `dts` that belongs to this Python."""
    folders = (sysconfig.get_path("scripts"), str(Path(sys.argv[0]).absolute().parent))
    if found := shutil.which("dts", path=os.pathsep.join(folders)):
        return found
    raise BadSetting(f"there is no program `dts` in {folders[0]}. Install dts with pip, pipx or uv, and run that")


def check_replaceable(unit: Unit, *, data_given: bool) -> None:
    """Raise `UnitConflict` if the unit would replace somebody's own, or leave its data behind by accident."""
    path = unit.scope.unit_file(unit.role)
    if not path.exists():
        return
    lines = _own_lines(path)
    if not data_given and unit.data_line not in lines:
        raise UnitConflict(
            f"{path} uses another data directory than {unit.data}, so the service would start empty. Give --data, "
            f"and the other options, again. `{unit.scope.command('systemctl', 'cat', unit.name)}` shows them"
        )


def choose_untrusted(unit: Unit, given: str | None) -> str | None:
    """Return the unit's DTS_UNTRUSTED: the option, or else that of the unit that it replaces. Raises BadSetting."""
    settings, path = unit.environment_file, unit.scope.unit_file(unit.role)
    names = _names_in(settings) if given and os.access(settings, os.R_OK) else set()
    if found := names & {"DTS_UNTRUSTED", "DTS_UNTRUSTED_FILE"}:
        raise BadSetting(
            f"{settings} sets {min(found)}, which would override --untrusted. Remove that line, and repeat this command"
        )
    lines = path.read_text(errors="replace").splitlines() if os.access(path, os.R_OK) else []
    return given or next((line.removeprefix(UNTRUSTED) for line in lines if line.startswith(UNTRUSTED)), None)


def install(unit: Unit, readable: Sequence[Path] = ()) -> None:
    """Write the unit, and create what it needs. The service must be able to read the files in `readable`."""
    _prepare(unit, readable)
    _write(unit)


def install_all(
    units: Sequence[Unit],
    readable: Sequence[Path],
    before_writing: Callable[[], tuple[str, ...] | None],
    *,
    data_given: bool,
) -> None:
    """Check all units, call `before_writing`, and write them. So a unit that is refused uses up no join token.

    If `before_writing` returns a command, that replaces the one of the first unit.
    """
    for unit in units:
        check_replaceable(unit, data_given=data_given or unit.role == LOCAL_AGENT)
    for unit in units:
        _prepare(unit, readable)
    if command := before_writing():
        units = [replace(units[0], command=command), *units[1:]]
    for unit in units:
        _write(unit)


def _prepare(unit: Unit, readable: Sequence[Path] = ()) -> None:
    unit.text()
    _prepare_environment_file(unit)
    if unit.is_agent_of_root:
        check_program(ensure_account(TASK_ACCOUNT), [dts_program()])
    elif unit.scope.account:
        _prepare_account(unit, readable)


def _write(unit: Unit) -> None:
    path = unit.scope.unit_file(unit.role)
    path.parent.mkdir(parents=True, exist_ok=True)
    draft = path.with_suffix(".new")
    draft.write_text(unit.text())
    draft.chmod(0o644)
    draft.replace(path)
    if not (systemctl := Systemctl(unit.scope)).why_unreachable():
        systemctl.run("daemon-reload")


def uninstall(scope: Scope, role: str) -> Path:
    """Stop the service and remove its unit, whose path is returned."""
    path, systemctl = scope.unit_file(role), Systemctl(scope)
    if not path.exists():
        other = "A user's service is removed by that user" if scope.account else "A system service is removed by root"
        raise NotInstalled(f"there is no {path}. {other}")
    _own_lines(path)
    if reason := systemctl.why_unreachable():
        raise BadSetting(f"{path} stays, because the service may be running: {reason}")
    if role == "server":
        # First, because it reports its last tasks to the server.
        uninstall_local_agent(scope)
    systemctl.stop(path.stem)
    systemctl.run("disable", path.name)
    path.unlink()
    systemctl.run("daemon-reload")
    return path


def uninstall_local_agent(scope: Scope) -> None:
    """Stop the server's agent and remove its unit, if it has one."""
    if scope.unit_file(LOCAL_AGENT).exists():
        uninstall(scope, LOCAL_AGENT)


def start(unit: Unit) -> str:
    """Start or restart a service, enable it at boot, and return its first seconds' log."""
    names, systemctl = _names_in(unit.environment_file), Systemctl(unit.scope)
    missing = [name for name in AGENT_NEEDS if not {name, f"{name}_FILE"} & names]
    if unit.role == "agent" and not unit.joined and missing:
        raise BadSetting(
            f"{unit.data} has not joined a server. Give this command the URL and the token that `dts agent token` "
            f"prints. A direct agent needs {' and '.join(missing)} in {unit.environment_file} (`dts docs deployment`)"
        )
    if reason := systemctl.why_unreachable():
        raise Unready(f"{unit.scope.unit_file(unit.role)} is written, but not started: {reason}")
    return systemctl.start(unit.name, SystemClock(), despite_warnings=unit.is_member)


def left_behind(unit: Unit, environ: Mapping[str, str]) -> list[str]:
    """Return the settings of the caller's shell that the service won't have."""
    given = {name for name, value in environ.items() if name.startswith("DTS_") and value}
    if unit.joined and unit.role == "agent":
        given |= {name for name in PROXY_VARIABLES if environ.get(name)}
    if environ.get("DTS_UNTRUSTED") == unit.untrusted:
        given.discard("DTS_UNTRUSTED")
    return sorted(given - CLIENT_SETTINGS - _names_in(unit.environment_file))


def _own_lines(path: Path) -> list[str]:
    lines = path.read_text(errors="replace").splitlines()
    if lines[:1] != [HEADER]:
        raise UnitConflict(f"{path} was not written by `dts service install`, or is masked. Move it away first")
    return lines


def _names_in(path: Path) -> set[str]:
    return names_in(path.read_text(errors="replace"))


def _prepare_environment_file(unit: Unit) -> None:
    path = unit.environment_file
    if not path.exists():
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch(0o600)
        restart = unit.scope.command("systemctl", "restart", unit.name)
        text = NEW_ENVIRONMENT_FILE.format(name=unit.name, restart=restart)
        if "--separate-agent" in unit.command:
            text += LOCAL_AGENT_NOTE.format(restart=unit.scope.command("systemctl", "restart", f"dts-{LOCAL_AGENT}"))
        path.write_text(text)
    if path.stat().st_mode & 0o006:
        raise BadSetting(f"{path} is for secrets, but all users have access. Run `chmod 600 {shlex.quote(str(path))}`")
    check_environment_file(path)


def _prepare_account(unit: Unit, readable: Sequence[Path]) -> None:
    account = ensure_account(unit.scope.account)
    check_program(account, unit.command)
    # The second is the clone, if the installation is editable.
    for installation in (Path(sys.prefix), Path(__file__).parents[3]):
        check_unwritable(account, installation)
    for path in readable:
        check_readable(account, path)
    # A join needs the directory before systemd would create it.
    if not unit.data.exists():
        unit.data.mkdir(mode=0o700, parents=True)
        os.chown(unit.data, account.pw_uid, account.pw_gid)
    if unit.has_state_directory:
        return
    if unit.data.stat().st_uid != account.pw_uid:
        raise BadSetting(
            f"the service runs as {account.pw_name}, but {unit.data} belongs to another user. If it holds only data of "
            f"dts, stop what uses it and run `chown -R {account.pw_name}: {shlex.quote(str(unit.data))}`"
        )
    check_readable(account, unit.data)
