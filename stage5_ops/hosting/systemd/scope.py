"""Where a service keeps its files: a system service for root, a user service for everybody else."""

import os
from dataclasses import dataclass
from pathlib import Path

from stage5_ops.base.files import config_directory, state_directory

ACCOUNT = "dts"
"""The account of the server, as a system service."""
TASK_ACCOUNT = "dts-task"
"""The account of tasks on agents that are system services, and so run as root."""
SYSTEM_STATE = Path("/var/lib")


@dataclass(frozen=True, slots=True)
class Scope:
    """The folders of one systemd: the machine's, or a user's."""

    units: Path
    config: Path
    state: Path
    account: str = ""
    """The account that runs a system service; empty for a user service."""

    @property
    def flags(self) -> tuple[str, ...]:
        """The options with which `systemctl` and `journalctl` reach this systemd."""
        return () if self.account else ("--user",)

    def unit_file(self, role: str) -> Path:
        """Return the path of the unit of `server`, `local-agent` or `agent`."""
        return self.units / f"dts-{role}.service"

    def command(self, program: str, *arguments: str) -> str:
        """Return a call of `systemctl` or `journalctl`, for a message."""
        return " ".join((program, *self.flags, *arguments))

    def hurry_command(self, name: str) -> str:
        """Return the command that sends a stopping service its second signal, so that it ends its tasks."""
        # Without the option, the signal would also go to the store. Newer versions of systemd call it --kill-whom.
        return self.command("systemctl", "kill", "--kill-who=main", name)


def current_scope() -> Scope:
    """Return the scope of the user who runs this process."""
    if os.geteuid() == 0:
        return Scope(Path("/etc/systemd/system"), config_directory(), SYSTEM_STATE, ACCOUNT)
    config = config_directory()
    return Scope(config.parent / "systemd" / "user", config, state_directory(""))
