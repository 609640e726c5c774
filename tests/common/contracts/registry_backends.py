"""The places in which registries are stored, for the contract tests. Each handle can be disconnected."""

from collections.abc import Callable
from contextlib import ExitStack, closing
from typing import Any
from uuid import uuid4

from kazoo.client import KazooClient
from redis import Redis
from redis.exceptions import ConnectionError as NoConnection

from common.clock import SystemClock
from common.contracts import Registry
from common.redis_client.connect import connect
from common.registries.base.polling import PollingRegistry
from common.registries.memory import MemoryBroker, MemoryRegistry
from common.registries.redis_lease import RedisLeaseRegistry
from common.registries.zookeeper.registry import ZooKeeperRegistry
from common.store.keys import Keys
from dts_tools.lab.cluster.fault_proxy import FaultProxy
from dts_tools.testing.contracts.registry import LONG_SESSION, SESSION
from tests.support.servers import FakeRedisServer, RedisProcess

Cut = Callable[[bool], None]


class _Handles:
    def __init__(self) -> None:
        self._cuts: dict[int, Cut] = {}
        self.at_the_end = ExitStack()

    def keep(self, registry: PollingRegistry, cut: Cut) -> Registry:
        # With a long session, too, a renewal soon shows what has changed.
        registry._renewal_interval = lambda: SESSION / 8  # type: ignore[method-assign]
        self._cuts[id(registry)] = cut
        self.at_the_end.callback(registry.close)
        return registry

    def cut(self, handle: Registry) -> None:
        self._cuts[id(handle)](True)

    def mend(self, handle: Registry) -> None:
        self._cuts[id(handle)](False)


class MemoryBackend(_Handles):
    def __init__(self) -> None:
        super().__init__()
        self._broker = MemoryBroker()

    def handle(self, session: float = LONG_SESSION) -> Registry:
        registry = MemoryRegistry(self._broker, session)
        return self.keep(registry, lambda off: setattr(registry, "cut_off", off))


class FakeBackend(_Handles):
    def __init__(self, fake: FakeRedisServer) -> None:
        super().__init__()
        self._fake = fake

    def handle(self, session: float = LONG_SESSION) -> Registry:
        redis, cut = self._fake.client(), _Switch()
        ask = redis.execute_command
        redis.execute_command = lambda *args, **options: cut.asked(ask, *args, **options)  # type: ignore[method-assign]
        return self.keep(lease_registry(redis, session), cut.turn)


class _Switch:
    off = False

    def turn(self, off: bool) -> None:
        self.off = off

    def asked(self, ask: Callable[..., Any], *args: Any, **options: Any) -> Any:
        if self.off:
            raise NoConnection("cut off")
        return ask(*args, **options)


class RedisBackend(_Handles):
    def __init__(self, server: RedisProcess) -> None:
        super().__init__()
        self._server = server

    def handle(self, session: float = LONG_SESSION) -> Registry:
        way = self.at_the_end.enter_context(closing(FaultProxy(self._server.port)))
        redis = connect(self._server.url_by(way.port), repeats=1, answer_within=session / 5)
        return self.keep(lease_registry(redis, session), lambda off: way.cut() if off else way.mend())


def lease_registry(redis: Redis, session: float) -> PollingRegistry:
    return RedisLeaseRegistry(redis, Keys(), session, SystemClock())


class ZooKeeperBackend(_Handles):
    """Each place has its own chroot."""

    def __init__(self, port: int) -> None:
        super().__init__()
        self._port, self._chroot = port, f"/contract-{uuid4().hex}"
        self.at_the_end.callback(self._remove)

    def handle(self, session: float = LONG_SESSION) -> Registry:
        way = self.at_the_end.enter_context(closing(FaultProxy(self._port)))
        registry = ZooKeeperRegistry(f"127.0.0.1:{way.port}{self._chroot}", session, SystemClock())
        return self.keep(registry, lambda off: way.cut() if off else way.mend())

    def _remove(self) -> None:
        client = KazooClient(f"127.0.0.1:{self._port}")
        client.start()
        client.delete(self._chroot, recursive=True)
        client.stop()
        client.close()
