"""The addresses of a cluster's members, and the URL of their store."""

import errno
import re
import socket
from collections.abc import Iterable
from ipaddress import ip_address, ip_network
from pathlib import Path
from typing import NamedTuple, Self
from urllib.parse import quote

from common.domain.errors import BadSetting
from common.redis_client.replication import AUTO, REPLICAS_OPTION

PASSWORD = "store-password"  # noqa: S105  a file's name
"""The file in `keys` with the password of all Valkeys and Sentinels."""
SERVICE = "dts"
"""The name of the store in the Sentinels."""
PORT = 7379
NETWORKS = ("10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7", "127.0.0.0/8", "::1")


class PrivateAddress(NamedTuple):
    """Where a member's Valkey listens. Its Sentinel and its task-manager have the next two ports."""

    host: str
    port: int

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read IP[:PORT]. Raises BadSetting, also if the address is not private."""
        found = re.fullmatch(r"(?:\[(.+)\]|([^:]+))(?::([0-9]{1,5}))?", text)
        host, port = (found[1] or found[2], int(found[3] or PORT)) if found else (text, PORT)
        try:
            ip = ip_address(host)
        except ValueError:
            ip = None
        if ip is None or "%" in host or not 0 < port <= 65533:
            raise BadSetting(
                f"--private-address: {text!r} is not IP or IP:PORT with a port up to 65533. "
                "Write it like 10.0.0.1, 10.0.0.1:7379 or [fd00::1]:7379"
            )
        if not any(ip in ip_network(network) for network in NETWORKS):
            raise BadSetting(
                f"--private-address: {ip} is not a private address, and the store's traffic is not encrypted. "
                f"Name this machine's address in a private network or VPN ({', '.join(NETWORKS[:5])})"
            )
        return cls(str(ip), port)

    def __str__(self) -> str:
        return f"[{self.host}]:{self.port}" if ":" in self.host else f"{self.host}:{self.port}"

    @property
    def sentinel(self) -> Self:
        return self._replace(port=self.port + 1)

    @property
    def rpc(self) -> Self:
        return self._replace(port=self.port + 2)

    def listen(self) -> socket.socket:
        """Return a socket that listens here. Raises BadSetting."""
        try:
            return socket.create_server(self, family=socket.AF_INET6 if ":" in self.host else socket.AF_INET)
        except OSError as error:
            if error.errno in (errno.EADDRNOTAVAIL, errno.EAFNOSUPPORT):
                why = f"this machine does not have the address {self.host}; `ip address` lists those that it has"
            else:
                why = f"the port of {self} is in use or needs root. A server needs PORT and the next two ports"
            raise BadSetting(f"--private-address: {why}") from error


def own_private_address(text: str) -> str:
    """Return IP[:PORT] as IP:PORT. Raises BadSetting unless it is a private address of this machine."""
    address = PrivateAddress.parse(text)
    address._replace(port=0).listen().close()
    return str(address)


def store_url(members: Iterable[str], password: str, files: Path) -> str:
    """Return the URL that finds the primary through the Sentinels at these private addresses.

    Clients ignore its fragment. That is the folder with this machine's copy, for the checks of free space.
    """
    hosts, secret = ",".join(str(PrivateAddress.parse(member).sentinel) for member in members), quote(password, safe="")
    options = f"sentinel_password={secret}&{REPLICAS_OPTION}={AUTO}"
    return f"redis+sentinel://:{secret}@{hosts}/{SERVICE}/0?{options}#{quote(bytes(files))}"
