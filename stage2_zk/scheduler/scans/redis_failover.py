"""RedisFailoverScan: ends the term if Redis was restarted or a replica took over."""

import logging

from common.domain.term import Term
from common.process.service import Service
from common.store.leases import Leases

log = logging.getLogger("dts.scans")

SCAN_INTERVAL = 1.0
"""Seconds between two checks."""


class RedisFailoverScan(Service):
    """Ends the term when another Redis server answers than before.

    That server may lack the last changes, so what this term remembers about tasks and agents may be wrong.

    The next term, of this scheduler or another one, starts with what the store contains.
    """

    name = "replaced"

    def __init__(self, leases: Leases, term: Term) -> None:
        self._leases = leases
        self._term = term
        self._last_server_id = ""

    def step(self) -> float:
        """End the leader's term if the id of the Redis server has changed since the last step."""
        server_id = self._leases.server()
        if self._last_server_id and server_id != self._last_server_id:
            log.warning(
                "another Redis answers: it was restarted, or a replica took over. Its last changes may be lost, so "
                "the leader starts a new term"
            )
            self._term.end("another Redis answers")
        self._last_server_id = server_id
        return SCAN_INTERVAL
