"""The account of system services: creates it, and checks that it can use the files of a service."""

import os
import pwd
import subprocess
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from common.domain.errors import BadSetting

HOMES = Path("/var/lib")


def ensure_account(name: str) -> pwd.struct_passwd:
    """Return the account, which is created without a password and a login shell if it doesn't exist."""
    try:
        account = pwd.getpwnam(name)
    except KeyError:
        _create(name)
        account = pwd.getpwnam(name)
    if account.pw_uid == 0:
        raise BadSetting(f"the account {name} has the id 0, so tasks would run as root. Give it another id")
    return account


@contextmanager
def acting_as(name: str) -> Iterator[None]:
    """Let root use files with the rights of this account, which owns the new ones. Does nothing for ''."""
    if not name:
        yield
        return
    account, user, group = pwd.getpwnam(name), os.geteuid(), os.getegid()
    try:
        os.setegid(account.pw_gid)
        os.seteuid(account.pw_uid)
        yield
    finally:
        os.seteuid(user)
        os.setegid(group)


def check_program(account: pwd.struct_passwd, program: Sequence[str]) -> None:
    """Raise `BadSetting` if the account can't run the program, as after `pipx install` in the home of root."""
    if not _succeeds(account, [*program, "--help"]):
        raise BadSetting(
            f"the service uses the account {account.pw_name}, which can't run {program[0]}. Install dts and its Python "
            "where all users can read them: `python3 -m venv /opt/dts`, `/opt/dts/bin/pip install` with the wheel or "
            "the clone, and then use /opt/dts/bin/dts"
        )


def check_unwritable(account: pwd.struct_passwd, installation: Path) -> None:
    """Raise `BadSetting` if the account can change the installation, with which root checks the service's settings."""
    if _succeeds(account, ["test", "-w", str(installation)]):
        raise BadSetting(
            f"the service runs as {account.pw_name}, who can change {installation}. That account could become root, "
            f"who runs that code at each start. Run `chown -R root: {installation}` and `chmod -R go-w {installation}`"
        )


def check_readable(account: pwd.struct_passwd, path: Path) -> None:
    """Raise `BadSetting` if the account can't read the file or directory."""
    if not _succeeds(account, ["test", "-r", str(path)]):
        raise BadSetting(
            f"the service runs as {account.pw_name}, who can't read {path}. Give that account access to it and to "
            "the folders above it, or choose another path"
        )


def _create(name: str) -> None:
    command = ["useradd", "--system", "--user-group", "--create-home", "--home-dir", str(HOMES / name)]
    command += ["--key", "HOME_MODE=0700", "--shell", "/usr/sbin/nologin", name]
    try:
        subprocess.run(command, capture_output=True, text=True, check=True)
    except (FileNotFoundError, subprocess.CalledProcessError) as error:
        reason = getattr(error, "stderr", "useradd is not on the PATH").strip()
        raise BadSetting(f"can't create the account {name} ({reason}). Create it, and try again") from None


def _succeeds(account: pwd.struct_passwd, command: Sequence[str]) -> bool:
    # With runuser, the account has its groups, as in the service.
    as_account = ["/sbin/runuser", "--user", account.pw_name, "--", *command]
    environment = {"PATH": "/usr/bin:/bin"}
    return not subprocess.run(as_account, capture_output=True, cwd="/", env=environment, check=False).returncode
