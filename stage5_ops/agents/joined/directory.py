"""AgentDirectory: the data directory of a joined agent.

identity/credential      the agent's only secret
identity/server.json     its server, its id, and the CA that it trusts; written after it has joined
identity/addresses.json  the addresses of the servers of a cluster, as it has learned them
identity/lock            locked while an agent uses the directory
untrusted                the last value of --untrusted or DTS_UNTRUSTED
spool/, work/            as for every agent
artifacts/               files of tasks, until they are uploaded
"""

import fcntl
import json
import os
import secrets
from collections.abc import Iterator, Sequence
from contextlib import contextmanager, suppress
from dataclasses import asdict, dataclass
from pathlib import Path

from common.domain.errors import BadSetting, DuplicateAgent
from stage5_ops.base.files import state_directory, sync, write_private
from stage5_ops.base.image import mount_advice


@dataclass(frozen=True, slots=True)
class Membership:
    """Which server an agent has joined, and as whom."""

    url: str
    """One URL, or several that are separated by commas."""
    agent: str
    ca: str = ""
    """The certificates to trust, as PEM; if empty, those of the machine."""
    slots: int | None = None
    """The option --slots of `dts agent join`."""


def default_path() -> Path:
    """Return the data directory for commands without --data."""
    return state_directory("dts-agent")


class AgentDirectory:
    """All methods raise BadSetting if the directory can't be used."""

    def __init__(self, path: Path | None = None) -> None:
        self.path = (path or default_path()).absolute()
        self.identity = self.path / "identity"

    def membership(self) -> Membership | None:
        """Return None if no agent has joined from this directory."""
        file = self.identity / "server.json"
        if (text := self._read(file)) is None:
            return None
        try:
            saved = json.loads(text)
            found = Membership(saved["url"], saved["agent"], saved.get("ca", ""), saved.get("slots"))
            if all(isinstance(value, str) for value in (found.url, found.agent, found.ca)):
                return found
        except ValueError, KeyError, TypeError:
            pass
        raise BadSetting(f"{file} is damaged; delete it, and run `dts agent join` again")

    def save(self, membership: Membership) -> None:
        """Write it durably."""
        with self._errors():
            write_private(self.identity / "server.json", json.dumps(asdict(membership), indent=2).encode() + b"\n")

    def learned_urls(self, member: Membership) -> list[str]:
        """Return the saved addresses. There are none if the file is damaged, or the agent was moved to another URL."""
        with suppress(BadSetting, ValueError, KeyError, TypeError):
            saved = json.loads(self._read(self.identity / "addresses.json") or "")
            if saved["joined"] == member.url:
                return [str(url) for url in saved["learned"]]
        return []

    def save_learned_urls(self, member: Membership, urls: Sequence[str]) -> None:
        """Write them durably. They have their own file, because `join` may write the membership meanwhile."""
        text = json.dumps({"joined": member.url, "learned": list(urls)}, indent=2)
        with self._errors():
            write_private(self.identity / "addresses.json", f"{text}\n".encode())

    def credential(self, *, create: bool = False) -> str:
        """Return the credential. With `create`, a missing one is made, and is on the disk when this returns."""
        file = self.identity / "credential"
        text = self._read(file)
        if text is None and create:
            text = f"dts_agent_{secrets.token_urlsafe(32)}"
            with self._errors():
                write_private(file, f"{text}\n".encode())
        if not text or len(text) < 32 or not (text.isascii() and text.isprintable()):
            raise BadSetting(f"{file} is missing or damaged. {self.how_to_rejoin('ID')}")
        return text

    def how_to_rejoin(self, agent: str) -> str:
        """Return the advice for an agent whose credential is of no use any more."""
        return f"To join again, delete {self.identity}, and use a token from `dts agent token --reuse {agent}`"

    def lock(self) -> int:
        """Create the directory, and lock it until the returned descriptor is closed. Raises DuplicateAgent."""
        with self._errors():
            self.path.mkdir(0o700, parents=True, exist_ok=True)
            self.identity.mkdir(0o700, exist_ok=True)
            if self.identity.stat().st_uid != os.geteuid():
                raise BadSetting(
                    f"{self.path} belongs to another user; run this as that user, or choose another --data"
                )
            if self.identity.stat().st_mode & 0o077:
                self.identity.chmod(0o700)
            sync(self.path)
            if os.access(self.path.parent, os.R_OK):
                sync(self.path.parent)
            handle = os.open(self.identity / "lock", os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            os.close(handle)
            raise DuplicateAgent(
                f"an agent already runs with the directory {self.path}; stop it, or give a second one its own --data"
            ) from None
        return handle

    def _read(self, file: Path) -> str | None:
        with self._errors():
            try:
                return file.read_text(errors="replace").strip()
            except FileNotFoundError:
                return None

    @contextmanager
    def _errors(self) -> Iterator[None]:
        try:
            yield
        except OSError as error:
            raise BadSetting(
                f"can't use the directory {self.path}: {error.strerror}; check its owner and the free space, or "
                f"choose another with --data{mount_advice(error)}"
            ) from error
