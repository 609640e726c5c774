"""The text of the systemd units for `dts server` and for an agent."""

import re
import sys
from dataclasses import dataclass
from pathlib import Path

from common.domain.errors import BadSetting
from stage5_ops.hosting.systemd.scope import SYSTEM_STATE, Scope

HEADER = "# Written by `dts service install`, which replaces this file. Make your changes with `systemctl edit`."
LOCAL_AGENT = "local-agent"
UNTRUSTED = "Environment=DTS_UNTRUSTED="
REVOKED = 77
"""The exit code of a joined agent that was revoked."""


@dataclass(frozen=True, slots=True)
class Unit:
    """One service. All paths are absolute."""

    scope: Scope
    role: str
    command: tuple[str, ...]
    data: Path
    """The server's data directory, or the agent's home."""
    environment_file: Path
    joined: bool = False
    """Whether it is a joined agent."""
    untrusted: str | None = None

    @property
    def name(self) -> str:
        """The name for `systemctl`."""
        return f"dts-{self.role}"

    @property
    def is_agent_of_root(self) -> bool:
        """Whether it is an agent's system service. That is root, so that its tasks get an account of their own."""
        return bool(self.scope.account) and self.role != "server"

    @property
    def has_state_directory(self) -> bool:
        """Whether systemd creates `data` and gives it to the account, also if root has used it before."""
        return bool(self.scope.account) and self.data == SYSTEM_STATE / self.name

    @property
    def is_member(self) -> bool:
        """Whether it is a server of a cluster."""
        return "--private-address" in self.command

    @property
    def data_line(self) -> str:
        """The line that names the data directory."""
        return f"RequiresMountsFor={_quoted(str(self.data))}"

    def text(self) -> str:
        """Return the unit file. Raises `BadSetting` for a value that a unit can't contain."""
        system = bool(self.scope.account)
        lines = [
            HEADER,
            "[Unit]",
            f"Description=dts {self.role}",
            *(("After=network-online.target", "Wants=network-online.target") if system else ()),
            # At a shutdown an agent stops first, and can still report. It does not stop or restart with the server.
            *(["After=dts-server.service"] if self.role != "server" else ()),
            self.data_line,
            "StartLimitIntervalSec=0",
            "",
            "[Service]",
            "# Started when it is ready, or has waited for 30 s. The timeout is only for loading its code.",
            "Type=notify",
            "TimeoutStartSec=300",
            "# Log lines carry their priority. Other output is a crash, or the reason why it can't start.",
            "SyslogLevel=err",
            "# Refuses settings that systemd would misread. The + lets it read a file that belongs to root.",
            f"ExecStartPre=+{_command_line(self._check_command)}",
            f"ExecStart={_command_line(self.command)}",
            *([f"Environment={_quoted(f'DTS_HOME={self.data}')}"] if self._direct_agent else ()),
            *([UNTRUSTED + self.untrusted] if self.untrusted else ()),
            # systemd reads this value as a pattern, and without quotes.
            "EnvironmentFile=" + re.sub(r"([\\*?\[])", r"\\\1", _escaped(str(self.environment_file))),
            "Restart=always",
            "RestartSec=5",
            *([f"RestartPreventExitStatus={REVOKED}"] if self.joined else ()),
            "# Only the main process gets SIGTERM, and a stop waits for running tasks. DTS_DRAIN sets a limit.",
            f"# To end them earlier: {self.scope.hurry_command(self.name)}",
            "KillMode=mixed",
            "TimeoutStopSec=infinity",
            "# Each task gets a control group. If the kernel kills one because memory is short, the others continue.",
            "Delegate=yes",
            "OOMPolicy=continue",
            *(self._account_lines() if system else ()),
            "",
            "[Install]",
            f"WantedBy={'multi-user' if system else 'default'}.target",
        ]
        return "\n".join(lines) + "\n"

    @property
    def _check_command(self) -> tuple[str, ...]:
        # As root, Python must load nothing from the home of the service's account. A user may have dts in their own.
        isolation = "-I" if self.scope.account else "-P"
        return (sys.executable, isolation, "-m", "stage5_ops.base.environment_file", str(self.environment_file))

    @property
    def _direct_agent(self) -> bool:
        return self.role == "agent" and not self.joined

    def _account_lines(self) -> list[str]:
        state = (f"StateDirectory={self.name}", "StateDirectoryMode=0700") if self.has_state_directory else ()
        # Add nothing that covers a part of /proc or forbids namespaces: the sandbox of tasks needs both.
        # NoNewPrivileges, and the options that imply it, make Postfix's sendmail hang: its postdrop is setgid.
        if self.is_agent_of_root:
            return ["# Tasks run as DTS_TASK_USER, or as a user in DTS_USERS.", "User=root", *state]
        return [
            f"User={self.scope.account}",
            *state,
            "NoNewPrivileges=yes",
            "# Nothing in this service can write to /usr, /boot and /etc.",
            "ProtectSystem=full",
        ]


def _command_line(command: tuple[str, ...]) -> str:
    program, *arguments = map(_quoted, command)
    return " ".join((program, *(argument.replace("$", "$$") for argument in arguments)))


def _escaped(text: str) -> str:
    if not text.isprintable():
        raise BadSetting(f"{text!r} contains a control character, which a systemd unit can't hold. Use another name")
    return text.replace("%", "%%")


def _quoted(text: str) -> str:
    if re.fullmatch(r"[\w@+=:,./\[\]-]+", text):
        return text
    return '"' + _escaped(text).replace("\\", "\\\\").replace('"', '\\"') + '"'
