"""Simulation: runs many simulated agents in one thread."""

import asyncio
import secrets
import time
from collections import deque
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing

from benchmarks.fleet.agent import SimulatedAgent
from benchmarks.fleet.client import Access
from benchmarks.fleet.ledger import Ledger
from dts_client.tls import trusting

JOINING_AT_ONCE = 64
HANDSHAKES_IN_A_ROUND = 12
TICK = 0.1


class Simulation:
    """Starts an agent for each of the join `tokens`. They are spread over the servers at `ports` of 127.0.0.1."""

    def __init__(
        self, ports: Sequence[int], tokens: Sequence[str], ledger: Ledger, *, ca: str = "", unpaced: bool = False
    ) -> None:
        self._ports = ports
        self._ledger = ledger
        self._tls = trusting(ca) if ca else None
        self._unpaced = unpaced
        self._handshakes = asyncio.Semaphore(HANDSHAKES_IN_A_ROUND)
        self._closed = False
        self._thread = ThreadPoolExecutor(1)
        self._outcome = self._thread.submit(asyncio.run, self._run_all(tokens))

    def check(self) -> None:
        """Raise the error that has ended the simulation, if there is one."""
        if self._outcome.done():
            self._outcome.result()

    def close(self) -> None:
        self._closed = True
        self._thread.shutdown()

    async def _run_all(self, tokens: Sequence[str]) -> None:
        joining = asyncio.Semaphore(JOINING_AT_ONCE)
        async with asyncio.TaskGroup() as group:
            agents = [group.create_task(self._run(number, token, joining)) for number, token in enumerate(tokens)]
            while not self._closed:
                due = time.monotonic() + TICK
                await asyncio.sleep(TICK)
                traffic = self._ledger.traffic
                traffic.longest_lag = max(traffic.longest_lag, time.monotonic() - due)
            for agent in agents:
                agent.cancel()

    async def _run(self, number: int, token: str, joining: asyncio.Semaphore) -> None:
        ports = deque(self._ports)
        ports.rotate(number)
        access = Access(ports, self._tls, secrets.token_hex(32), self._unpaced, self._handshakes)
        with closing(SimulatedAgent(f"simulated-{number}", access, self._ledger)) as agent:
            async with joining:
                await agent.join(token)
            await agent.run()
