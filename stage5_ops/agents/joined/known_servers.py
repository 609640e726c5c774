"""KnownServers: the addresses with which an agent has joined, and those that it has learned since."""

import logging
from collections.abc import Mapping, Sequence
from contextlib import suppress

from common.domain.errors import BadSetting
from stage5_ops.agents.joined.address import ServerAddress
from stage5_ops.agents.joined.directory import AgentDirectory, Membership
from stage5_ops.agents.joined.http import Routes

log = logging.getLogger("dts.agent")


class KnownServers:
    """Keeps `routes` up to date. All of them trust the CA of the membership. Raises BadSetting when it is created."""

    def __init__(self, directory: AgentDirectory, member: Membership, environ: Mapping[str, str]) -> None:
        self._directory, self._member, self._environ = directory, member, environ
        self._joined = {
            address.url: address.route(member.ca, environ) for address in ServerAddress.parse_list(member.url)
        }
        self.routes = Routes(*self._joined.values())
        self._use(directory.learned_urls(member))

    def learn(self, urls: Sequence[str]) -> None:
        """Replace the learned addresses by those that a server has named. For one thread."""
        # A second address of the only server is of no use. But the last server of a cluster may not be the first one.
        if list(urls) == self._learned or (len(urls) < 2 and not self._learned):
            return
        self._use(urls)
        log.info("the servers' addresses are now %s", self.routes.name)
        try:
            self._directory.save_learned_urls(self._member, urls)
        except BadSetting as error:
            log.warning("the servers' addresses were not saved for the next start: %s", error)

    def for_tasks(self) -> tuple[str, str]:
        """Return the addresses and the CA for tasks with `submits`. The server in use comes first. Thread-safe."""
        return ",".join(url.replace(",", "%2C") for url in self.routes.urls), self._member.ca

    def _use(self, urls: Sequence[str]) -> None:
        self._learned, routes = list(urls), dict(self._joined)
        for url in urls:
            with suppress(BadSetting):
                address = ServerAddress.parse(url)
                if address.secure and address.url not in routes:
                    routes[address.url] = address.route(self._member.ca, self._environ)
        self.routes.replace(list(routes.values()))
