"""The network between simulated processes and servers, and its faults.

A request or its answer can be lost, and a request can arrive long after its sender has given up.
"""

from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from typing import Any, Protocol

from redis.exceptions import ConnectionError as ConnectionLost
from redis.exceptions import ResponseError
from redis.exceptions import TimeoutError as NoAnswer

from dts_simulation.loop import EventLoop, SimulatedProcess

NEAR = 0.0004
"""How long a message takes at most without faults, in seconds."""
ANSWERED_LATER = 0.2
"""The share of the requests whose answer takes time, too. Answering the others at once saves processor time."""
OVERTAKEN = 1.0
"""How late a repeated or reordered message arrives at most, in seconds."""
LATEST = 5.0
"""How long after its time limit a late request arrives at most, in seconds."""


class NetworkServer(Protocol):
    """A server."""

    name: str
    down: bool
    frozen: bool
    late: list[Callable[[], object]]


@dataclass(slots=True)
class NetworkFaults:
    """The current faults of the whole network: which share of the messages has each of them."""

    lost: float = 0.0
    """The request or its answer is lost."""
    late: float = 0.0
    slow: float = 0.0
    """The request takes up to a second."""
    repeated: float = 0.0
    """Applies to messages in queues and calls to task-managers: they arrive twice."""
    reordered: float = 0.0
    """Applies to messages in queues: they arrive after others that were sent later."""


OnMessage = Callable[[str, str, str, str, object], None]
"""Called for each message: source, target, name, what went wrong, and the content."""


class Network:
    """The network of one run."""

    def __init__(self, loop: EventLoop, on_message: OnMessage | None = None) -> None:
        self.loop, self.on_message = loop, on_message
        self.faults = NetworkFaults()
        self.cut: set[tuple[str, str]] = set()
        """Pairs of names (source, target) without a connection."""

    def line(self, process: SimulatedProcess, server: NetworkServer) -> NetworkConnection:
        return NetworkConnection(self, process, server)


class NetworkConnection:
    """The connection of one process to one server."""

    def __init__(self, network: Network, process: SimulatedProcess, server: NetworkServer) -> None:
        self._network, self._process, self._server = network, process, server
        self._ends = (process.name, server.name)
        self._connected = True
        """Whether the process believes that it is connected."""

    def push(self, push: Callable[..., Any], key: str, messages: Sequence[Any]) -> Any:
        """Add messages to a queue. With the matching faults, some arrive twice or in another order."""
        faults, loop = self._network.faults, self._network.loop
        if not (faults.repeated or faults.reordered):
            return push("LPUSH", key, *messages)
        for message in messages:
            chance = loop.random.random()
            if chance >= faults.reordered:
                push("LPUSH", key, message)
            if chance < faults.reordered + faults.repeated:
                self._trace("LPUSH", "overtaken" if chance < faults.reordered else "repeated", message)
                loop.at(loop.now + loop.random.random() * OVERTAKEN, partial(push, "LPUSH", key, message))
        return len(messages)

    @property
    def open(self) -> bool:
        """Whether messages arrive now."""
        return not (self._process.dead or self._server.down or self._ends in self._network.cut)

    def check(self) -> None:
        """Raise ConnectionLost if the connection broke while the client was waiting."""
        if not self.open:
            self._connected = False
            raise ConnectionLost("Connection closed by server.")

    def ask(self, what: str, act: Callable[[], Any], within: float, repeats: int, about: object = "") -> Any:
        """Send a request, for which the server calls `act`, and return the answer. Repeats it after connection errors.

        Raises the errors of redis-py. If several tries fail, it raises the error of the first one that may have reached
        the server.
        """
        if self._healthy:
            # The usual case. The code below takes longer than the request itself.
            loop = self._network.loop
            loop.wait(loop.now + loop.random.random() * NEAR)
            if self._healthy:
                return self._answered(what, act, about)
        doubtful: Exception | None = None
        for left in range(repeats, -1, -1):
            try:
                return self._once(what, act, within, about)
            except (ConnectionLost, NoAnswer) as error:
                if doubtful is None and "connecting to" not in str(error):
                    doubtful = error
                if not left:
                    raise doubtful or error from None
                self._network.loop.sleep(0.02)
        return None

    @property
    def _healthy(self) -> bool:
        network, server = self._network, self._server
        faults = network.faults
        return not (network.cut or server.down or server.frozen or faults.lost or faults.late or faults.slow)

    def _answered(self, what: str, act: Callable[[], Any], about: object) -> Any:
        network = self._network
        self._connected = True
        answer = act()
        if network.on_message:
            network.on_message(*self._ends, what, "", about)
        if network.loop.random.random() < ANSWERED_LATER:
            network.loop.sleep(network.loop.random.random() * NEAR)
            self.check()
        return answer

    def _once(self, what: str, act: Callable[[], Any], within: float, about: object) -> Any:
        network, loop = self._network, self._network.loop
        chance = loop.random.random
        loop.sleep(chance() * NEAR)
        server = self._server
        if server.down or server.frozen or self._ends in network.cut:
            self._unreachable(what, act, within, about)
        faults = network.faults
        if faults.lost or faults.late or faults.slow:
            self._meet(what, act, within, chance(), about)
        return self._answered(what, act, about)

    def _unreachable(self, what: str, act: Callable[[], Any], within: float, about: object) -> None:
        """Raise the error for a server that is down, frozen or disconnected."""
        server, connected = self._server, self._connected
        self._connected = False
        self._trace(what, "not answered", about)
        if server.down:
            if connected:
                raise ConnectionLost("Connection closed by server.")
            raise ConnectionLost(f"Error 111 connecting to {server.name}:6379. Connection refused.")
        if server.frozen and self._ends not in self._network.cut:
            # The server reads this request when it continues.
            server.late.append(lambda: self._arrive(what, act, about))
        self._network.loop.sleep(within)
        if connected or server.frozen:
            raise NoAnswer("Timeout reading from socket")
        raise NoAnswer("Timeout connecting to server")

    def _meet(self, what: str, act: Callable[[], Any], within: float, chance: float, about: object) -> None:
        """Apply the current faults to this request. `chance`, from 0 to 1, selects one of them or none."""
        faults, loop = self._network.faults, self._network.loop
        if chance < faults.lost:
            if loop.random.random() < 0.5:
                act()
                self._trace(what, "answer lost", about)
            else:
                self._trace(what, "lost", about)
            self._fail(within)
        elif chance < faults.lost + faults.late:
            loop.at(loop.now + within + loop.random.random() * LATEST, lambda: self._arrive(what, act, about))
            self._trace(what, "late", about)
            self._fail(within)
        elif chance < faults.lost + faults.late + faults.slow:
            loop.sleep(loop.random.random() * min(1.0, within))

    def _fail(self, within: float) -> None:
        """Raise the error of a lost message: at once if the connection broke, or after the time limit."""
        loop = self._network.loop
        if loop.random.random() < 0.5:
            raise ConnectionLost("Connection closed by server.")
        loop.sleep(within)
        raise NoAnswer("Timeout reading from socket")

    def _arrive(self, what: str, act: Callable[[], Any], about: object) -> None:
        if not self._server.down:
            with suppress(ResponseError):
                act()
            self._trace(what, "arrives late", about)

    def _trace(self, what: str, fate: str, about: object) -> None:
        if self._network.on_message:
            self._network.on_message(*self._ends, what, fate, about)
