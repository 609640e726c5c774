"""Calls between simulated processes. They replace the sockets of `common.rpc`."""

from collections.abc import Callable
from contextlib import suppress
from socket import AF_UNIX
from typing import Any

from common.domain.errors import DtsError, Unavailable
from dts_simulation.loop import SimulatedProcess
from dts_simulation.network import NEAR, Network
from dts_simulation.threads import Event, now, process

Answer = Callable[[str, Any], Any]
REPEATABLE = frozenset({"submit", "submitWorkflow", "cancel", "start", "agentRequest"})
"""Calls to task-managers that can safely arrive twice, because callers repeat them."""
OF_AGENTS = "/agent/"
"""How the names of the requests of joined agents begin. All of them can arrive twice, for example from a proxy."""


class RpcRouter:
    """Connects callers with the processes that answer calls."""

    def __init__(self, network: Network) -> None:
        self.network = network
        self._offers: dict[str, tuple[SimulatedProcess, Answer]] = {}

    def offer(self, address: str, answer: Answer) -> None:
        """Let the current process answer calls to this address."""
        self._offers[address] = (process(), answer)

    def withdraw(self, address: str) -> None:
        if address in self._offers and self._offers[address][0] is process():
            del self._offers[address]

    def reach(self, address: str) -> tuple[SimulatedProcess, Answer] | None:
        """Return the process that answers at this address, or None if the current process can't reach it."""
        found = self._offers.get(address)
        if not found or found[0].dead or (process().name, found[0].name) in self.network.cut:
            return None
        return found

    def ask(self, address: str, method: str, body: Any, within: float) -> Any:
        """Call a method. Raises EOFError if the connection breaks, TimeoutError if no answer comes."""
        network, loop = self.network, self.network.loop
        loop.sleep(loop.random.random() * NEAR)
        there = self.reach(address)
        if there is None:
            raise EOFError("no process listens at this address")
        other, answer = there
        fate, faults = loop.random.random(), network.faults
        lost, late = fate < faults.lost, faults.lost <= fate < faults.lost + faults.late
        if network.on_message:
            network.on_message(process().name, other.name, method, "lost" if lost else "late" if late else "", body)
        done, found = Event(), list[Any]()

        def served() -> None:
            found.append(answer(method, body))
            if not lost:
                done.set()

        if faults.repeated and (method in REPEATABLE or method.startswith(OF_AGENTS)):
            self._repeat(other, lambda: answer(method, body))
        if not (lost and loop.random.random() < 0.5):
            delay = loop.random.random() * LATE if late else 0.0
            loop.at(loop.now + delay, lambda: other.dead or loop.start(other, served))
        self._await(done, other, within)
        if isinstance(found[0], Exception):
            raise found[0]
        return found[0]

    def _repeat(self, other: SimulatedProcess, serve: Callable[[], Any]) -> None:
        """With the fault `repeated`, let some calls arrive a second time."""

        def again() -> None:
            with suppress(DtsError):
                serve()

        loop = self.network.loop
        if loop.random.random() < self.network.faults.repeated:
            loop.at(loop.now + loop.random.random() * LATE, lambda: other.dead or loop.start(other, again))

    def _await(self, done: Event, other: SimulatedProcess, within: float) -> None:
        loop = self.network.loop
        end = loop.now + within
        while not done.wait(min(0.5, end - loop.now)):
            if other.dead:
                raise EOFError("the other side has closed the connection")
            if loop.now >= end:
                raise TimeoutError


LATE = 4.0
"""How late a call arrives at most, in seconds."""


class FakeSocket:
    """Replaces the connected socket that `common.rpc.protocol.dial` returns."""

    family = AF_UNIX
    """So it counts as private."""

    def __init__(self, exchange: RpcRouter, address: str) -> None:
        now.loop.sleep(now.loop.random.random() * NEAR)
        if exchange.reach(address) is None:
            raise Unavailable(f"can't reach {address}: connection refused")
        self.exchange, self.address = exchange, address


class FakeRpcConnection:
    """Replaces the connection that `common.rpc.transport.wrap_socket` returns to a client."""

    def __init__(self, dialled: FakeSocket, _: float) -> None:
        self._exchange, self._address = dialled.exchange, dialled.address
        self._there = self._exchange.reach(self._address)
        self.closed = False

    def has_input(self) -> bool:
        """Whether the other side has closed it."""
        return self._exchange.reach(self._address) != self._there

    def call(self, method: str, body: bytes, timeout: float) -> Any:
        return self._exchange.ask(self._address, method, body, timeout)

    def close(self) -> None:
        self.closed = True


class FakeRpcListener:
    """Replaces the listening socket of an RpcServer."""

    interrupt = None

    def __init__(self, exchange: RpcRouter, owner: Any) -> None:
        self._exchange, self._owner = exchange, owner
        self.host, self.port = process().name, 7000
        self._address = f"{self.host}:{self.port}"

    def open(self) -> None:
        self._exchange.offer(self._address, self._owner.answer)

    def accept(self) -> None:
        now.loop.sleep(1.0)

    def close(self) -> None:
        self._exchange.withdraw(self._address)
