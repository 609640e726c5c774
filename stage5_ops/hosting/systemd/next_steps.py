"""What `dts service install` prints at its end."""

import os
import pwd
import re
import shlex
from collections.abc import Iterator, Mapping, Sequence

from stage5_ops.hosting.server.local_agent.retirement import STRANDED
from stage5_ops.hosting.systemd.scope import TASK_ACCOUNT
from stage5_ops.hosting.systemd.systemctl import is_ready, lingers
from stage5_ops.hosting.systemd.units import Unit


def next_steps(units: Sequence[Unit], logs: Mapping[str, str]) -> Iterator[str]:
    """Return the lines that say what was installed, and what to do next. `logs` are of the started units, by name."""
    first, scope = units[0], units[0].scope
    user = scope.account or pwd.getpwuid(os.getuid()).pw_name
    for unit in units:
        yield f"Wrote {scope.unit_file(unit.role)}. {_who(unit, user)}."
    yield f"Data: {first.data}"
    yield f"Settings: {first.environment_file}"
    yield f"Log: {scope.command('journalctl', *(f'-u {unit.name}' for unit in units))}"
    if not logs:
        yield "To start it, now and at every boot, repeat this command with --now."
    for unit in units if logs else ():
        yield from _state(unit, logs[unit.name])
    if not scope.account and not lingers(user):
        yield f"It stops when you log out, and doesn't start at boot, until you run: loginctl enable-linger {user}"
        yield "Some systems allow that only with sudo."


def _who(unit: Unit, user: str) -> str:
    if unit.is_agent_of_root:
        return f"The agent runs as root, and its tasks as {TASK_ACCOUNT}, unless DTS_TASK_USER names another user"
    if {"--no-agent", "--separate-agent"} & set(unit.command):
        return f"The server runs as {user}"
    return f"The {'server' if unit.role == 'server' else 'agent'} and its tasks run as {user}"


def _state(unit: Unit, log: str) -> Iterator[str]:
    # If the server was not running before, only its log says which work needed its removed agent.
    yield from re.findall(f"{STRANDED} .*", log)
    if log and not is_ready(unit.name, log):
        yield f"{unit.name} is running, but is not ready yet. Its log ends with:"
        yield from (f"  {line}" for line in log.splitlines()[-3:])
    elif unit.is_member or os.path.exists(unit.data / "join.json"):  # noqa: PTH110  never raises
        yield f"{unit.name} is running. Where you are logged in, `dts server token` adds a server."
        if unit.is_member:
            owner = f"runuser -u {unit.scope.account} -- " if unit.scope.account else ""
            yield f"To check the cluster: {owner}dts server list --data {shlex.quote(str(unit.data))}"
    elif unit.role == "server":
        token = shlex.quote(str(unit.data / "admin-token"))
        yield f"{unit.name} is running. Its log shows the console's address; the first token is in {token}."
    else:
        yield f"{unit.name} is running. `dts agent list` shows it when it has reached the servers."
