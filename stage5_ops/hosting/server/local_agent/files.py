"""What a server and its local agent share: a credential and a socket in the data directory.

The agent does not use the API's port. So it needs no certificate or proxy, and while the API is away, no other user of
the machine can take that port and hand out tasks.
"""

import json
import os
import re
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict, dataclass, field
from pathlib import Path

from common.domain.errors import BadSetting
from stage5_ops.base.files import write_private

IDENTITY, SOCKET = "local-agent.json", "agent.sock"
NAME = re.compile(r"[A-Za-z0-9][A-Za-z0-9._-]*")


@dataclass(frozen=True, slots=True)
class LocalIdentity:
    """The content of local-agent.json."""

    agent: str
    credential: str = field(default_factory=lambda: secrets.token_urlsafe(32), repr=False)
    url: str = ""
    ca: str = field(default="", repr=False)
    """The API's address and its CA, for tasks with `submits`. They can't use the socket."""


def read_identity(data: Path) -> LocalIdentity | None:
    """Return the identity in a data directory; None if it has none yet. Raises BadSetting."""
    path = data / IDENTITY
    try:
        stored = json.loads(path.read_bytes())
        # An agent that is root makes paths from this name, and the server's user can write the file.
        if NAME.fullmatch(stored["agent"]) and NAME.fullmatch(f"0{stored['credential']}"):
            url, ca = (str(stored.get(name, "")) for name in ("url", "ca"))
            return LocalIdentity(stored["agent"], str(stored["credential"]), url, ca)
    except FileNotFoundError:
        return None
    except OSError as error:
        raise BadSetting(f"can't read {path}: {error.strerror}. Run this as root, or as the server's user") from error
    except ValueError, KeyError, TypeError:
        pass
    raise BadSetting(f"{path} is damaged. Delete it, and start the server again")


def write_identity(data: Path, identity: LocalIdentity) -> None:
    """Raises OSError."""
    write_private(data / IDENTITY, json.dumps(asdict(identity)).encode() + b"\n")


@contextmanager
def socket_address(data: Path) -> Iterator[str]:
    """Yield an address of the socket that is short enough, however long the directory's path is. Raises OSError."""
    handle = os.open(data, os.O_PATH)
    try:
        yield f"/proc/self/fd/{handle}/{SOCKET}"
    finally:
        os.close(handle)
