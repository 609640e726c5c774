"""The interface of a kind of server."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from pathlib import Path
from typing import Protocol

from dts_tools.lab.home import ClusterMember
from dts_tools.lab.profile import Profile


@dataclass(frozen=True, slots=True)
class ServerConfig:
    """One server, its peers, and its directories."""

    member: ClusterMember
    peers: Sequence[ClusterMember]
    """All servers of this kind in the cluster, including this one, in order."""
    data: Path
    """The absolute path of its own directory, which exists."""
    profile: Profile
    jars: Path
    """The folder of the jars."""
    password: str = field(default="", repr=False)
    """The server's password, if its kind has one; '' in a cluster that version 0.2.0 started."""
    durable: bool = False
    """Whether Redis must write each change to disk before it answers."""


class Server(Protocol):
    """A kind of server: how to start it, its address for clients, and how to check that it works."""

    role: str
    setting: str
    """The setting with its address, like DTS_REDIS_URL."""
    ports: int
    """How many ports each server needs. The first one is for clients."""
    within: float
    """The time limit in seconds for its start."""

    def command(self, site: ServerConfig) -> list[str]:
        """Return the command that runs the server in the foreground, on the member's ports and with its data.

        It may write files into the server's directory. Raises MissingServer, which says what to install.
        """
        ...

    def address(self, servers: Sequence[ClusterMember]) -> str:
        """Return the value of `setting` for all these servers."""
        ...

    def answers(self, site: ServerConfig) -> bool:
        """Return whether the server answers a request. Takes at most a second.

        It must also check that this server answered, because another one may listen on its port.
        """
        ...
