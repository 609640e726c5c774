"""Enrolls this machine at a server, with a join token."""

import logging
import threading
from collections.abc import Callable, Mapping, Sequence
from contextlib import closing
from dataclasses import dataclass
from functools import partial

from common.clock import Clock
from common.domain.errors import BadSetting, Unavailable
from dts_client.errors import Untrusted
from stage5_ops.agents.enrollment.token_format import JoinToken
from stage5_ops.agents.joined.address import ServerAddress
from stage5_ops.agents.joined.client import Backoff, GatewayClient
from stage5_ops.agents.joined.directory import AgentDirectory, Membership
from stage5_ops.agents.joined.http import HttpConnection, Routes
from stage5_ops.base.agent_api.errors import WrongServer
from stage5_ops.base.agent_api.protocol import JOIN, JoinAnswer, JoinRequest, credential_hash

log = logging.getLogger("dts.join")

NEXT_AFTER = 3.0
"""After so many seconds without a connection, the next server is asked for the CA."""


@dataclass(frozen=True, slots=True)
class Enrollment:
    """Joins from a directory that the caller has locked."""

    directory: AgentDirectory
    environ: Mapping[str, str]
    clock: Clock
    waits: bool = True
    """If False, `join` raises Unavailable while the server is away."""

    def join(self, wanted: Membership, token: JoinToken) -> JoinAnswer:
        """Join, and save the membership. Can be repeated, also with a used token. Waits while the server is away.

        `wanted.ca` replaces the CA that the token names. Raises Refused, Untrusted, WrongServer and BadSetting.
        """
        addresses, earlier, ca = ServerAddress.parse_list(wanted.url), self.directory.membership(), wanted.ca
        urls = ",".join(address.url for address in addresses)
        if not ca and addresses[0].secure and token.fingerprint:
            ca = self._patiently(partial(self._fetch_ca, addresses, token.fingerprint))
        if (
            earlier
            and not set(addresses) <= set(ServerAddress.parse_list(earlier.url))
            and not (ca and ca == earlier.ca)
        ):
            # Another server would see the credential, and could use it at the first one.
            raise BadSetting(
                f"this machine has joined {earlier.url}. For another server, choose another --data. If that server "
                f"has only moved, change `url` in {self.directory.identity / 'server.json'}"
            )
        # Saved before it is used: if the answer is lost, the same request can be made again.
        digest = credential_hash(self.directory.credential(create=True))
        request = JoinRequest(token=token.secret, agent=wanted.agent, credential_hash=digest)
        routes = Routes(*(address.route(ca, self.environ) for address in addresses))
        with closing(GatewayClient(partial(HttpConnection, routes), self.clock)) as client:
            answer = self._patiently(partial(client.call, JOIN, request, urgent=True))
        self.directory.save(Membership(urls, answer.agent, ca, wanted.slots))
        return answer

    def _fetch_ca(self, addresses: Sequence[ServerAddress], fingerprint: str) -> str:
        for address in addresses[:-1]:
            try:
                return address.fetch_ca(fingerprint, self.environ, NEXT_AFTER)
            except Untrusted:
                raise
            except Unavailable as error:
                log.debug("trying the next server: %s", error)
        return addresses[-1].fetch_ca(fingerprint, self.environ)

    def _patiently[T](self, request: Callable[[], T]) -> T:
        backoff, logged = Backoff(self.clock), ""
        while True:
            try:
                return request()
            except Untrusted, WrongServer:
                raise
            except Unavailable as error:
                if not self.waits:
                    raise
                if str(error) != logged:
                    logged = str(error)
                    log.warning("waiting: %s", error)
                backoff.failed()
                self.clock.wait(threading.Event(), backoff.left)
