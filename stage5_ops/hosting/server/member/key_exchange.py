"""KeyExchange: the members of a cluster fetch the keys of secrets from each other, by RPC with TLS.

A direct agent can have the RPC secret and a certificate, and can register as a task-manager. So requests and answers
are also encrypted with a key that is derived from the CA's private key, which only servers have.
"""

import hmac
from collections.abc import Mapping
from contextlib import closing
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from common.domain.errors import DtsError, Rejected, Unavailable
from common.domain.tracing import caller
from common.rpc.connections import RpcConnection
from common.rpc.protocol import HANDSHAKE_TIMEOUT
from common.rpc.providers import TASK_MANAGER, provider_addresses, provider_group
from common.rpc.server import Methods
from common.startup.resources import Resources
from stage5_ops.access.secrets.key_file import Key, parse_keys, read_keys
from stage5_ops.system.problems.servers_store import ExpectedServers

METHOD = "member_key"


class KeyExchange:
    """The `Members` of a keyring. `keys` is the folder with the CA. Thread-safe."""

    def __init__(self, keys: Path, resources: Resources) -> None:
        self._settings, self._registry = resources.settings, resources.registry
        self._servers, self._tls = ExpectedServers(resources.store()), self._settings.tls("rpc").client()
        material = hmac.digest((keys / "ca.key").read_bytes().strip(), b"dts key exchange", "sha256")
        self._shared = Key(datetime.now(UTC), material)

    def names(self) -> set[str]:
        return {server.name for server in self._servers.all() if server.private_address}

    def methods(self) -> Methods:
        return {METHOD: self._give}

    def fetch(self, member: str, key_id: str) -> list[Key]:
        providers = self._registry.members(provider_group(TASK_MANAGER))
        found = provider_addresses({url: info for url, info in providers.items() if info.get("manager") == member})
        if not found:
            raise Unavailable(f"{member} is unreachable")
        with closing(
            RpcConnection(found[0], self._settings.rpc_secret, TASK_MANAGER, HANDSHAKE_TIMEOUT, self._tls)
        ) as connection:
            answer = connection.call(METHOD, {"key": self._shared.seal("request", 0, key_id)}, HANDSHAKE_TIMEOUT)
        line = self._shared.open(f"answer {key_id}", 0, str(answer)) or ""
        return parse_keys(line.encode(), f"the answer of {member}")

    def is_away(self, member: str) -> bool:
        try:
            self.fetch(member, "")
        except DtsError as error:
            return isinstance(error, Unavailable)
        return False

    def _give(self, arguments: Mapping[str, Any]) -> str:
        key_id, file = self._shared.open("request", 0, str(arguments.get("key"))), self._settings.secret_keys
        if key_id is None or caller.get().exposed:
            raise Rejected("the keys of secrets are only for the servers of this cluster")
        keys = read_keys(file) if file and key_id else []
        return self._shared.seal(f"answer {key_id}", 0, "".join(key.line() for key in keys if key.id == key_id))
