"""Calls of a service with several providers."""

import threading
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from types import SimpleNamespace
from typing import Any

import pytest

from common.clock import SystemClock
from common.domain.errors import Unanswered, Unavailable, Unready
from common.domain.ids import IdGenerator
from common.redis_client.errors import store_error
from common.registries.memory import MemoryBroker, MemoryRegistry
from common.rpc.client import Providers, RpcClient
from common.rpc.connections import RpcConnection
from common.rpc.providers import provider_addresses, provider_group, register_provider
from common.rpc.server import RpcServer
from dts_tools.lab.until import until
from tests.common.rpc.conftest import SECRET, SERVICE, Serve

GONE = "127.0.0.1:9"
"""An address on which nothing listens."""


class StoppedClock(SystemClock):
    """With it, a provider that has failed stays suspect."""

    def monotonic(self) -> float:
        return 0.0


class PatientConnection(RpcConnection):
    """A connection that ignores the time limit of its client."""

    def call(self, method: str, arguments: dict[str, Any], timeout: float) -> Any:
        return super().call(method, arguments, 30)


class RecordingClient:
    """A caller, and the connections that it opened. `within` does not apply to the address `patient_with`."""

    def __init__(self, *addresses: str, within: float = 30, patient_with: str = "") -> None:
        self._patient_with = patient_with
        self.addresses: Sequence[str] = addresses
        self.dialled: list[str] = []
        self.caller = RpcClient(lambda: self.addresses, self._dial, within, StoppedClock())

    def _dial(self, address: str) -> RpcConnection:
        self.dialled.append(address)
        kind = PatientConnection if address == self._patient_with else RpcConnection
        return kind(address, SECRET, SERVICE, 30)

    def ask(self, method: str = "who", *, again: bool = True, **arguments: Any) -> Any:
        return self.caller.call(method, arguments, repeatable=again)

    def close(self) -> None:
        self.caller.close()


def named(serve: Serve, *names: str, **methods: Any) -> list[RpcServer]:
    return [serve(who=lambda _, name=name: name, **methods) for name in names]


@pytest.fixture
def two(serve: Serve) -> Iterator[tuple[RecordingClient, list[RpcServer]]]:
    servers = named(serve, "a", "b")
    many = RecordingClient(*(server.address for server in servers))
    with closing(many):
        yield many, servers


def test_calls_are_distributed_over_reused_connections(two: tuple[RecordingClient, list[RpcServer]]) -> None:
    many, servers = two
    assert sorted(many.ask() for _ in range(10)) == ["a"] * 5 + ["b"] * 5
    assert sorted(many.dialled) == sorted(server.address for server in servers)


def test_a_busy_provider_gets_fewer_calls(serve: Serve, released: threading.Event) -> None:
    begun = threading.Event()

    def hang(_: Any) -> None:
        begun.set()
        released.wait(60)

    slow, quick = serve(who=lambda _: "slow", hang=hang), serve(who=lambda _: "quick", hang=hang)
    many = RecordingClient(slow.address)
    with closing(many):
        busy = threading.Thread(target=lambda: many.ask("hang"), daemon=True)
        busy.start()
        assert begun.wait(30)
        many.addresses = [slow.address, quick.address]
        assert {many.ask() for _ in range(6)} == {"quick"}
        released.set()
        busy.join(30)


def test_a_missing_provider_costs_no_call(serve: Serve) -> None:
    (server,) = named(serve, "a")
    many = RecordingClient(GONE, server.address)
    with closing(many):
        assert [many.ask(again=False) for _ in range(10)] == ["a"] * 10
        assert many.dialled.count(GONE) == 1


def test_without_any_provider_nothing_was_carried_out() -> None:
    with closing(RecordingClient(GONE)) as many, pytest.raises(Unavailable, match="can't reach") as raised:
        many.ask()
    assert not raised.value.may_have_happened


def test_without_a_registered_provider_the_error_says_what_to_do() -> None:
    with (
        closing(RecordingClient()) as many,
        pytest.raises(Unavailable, match="If the server is starting, try again"),
    ):
        many.ask()


def test_after_a_lost_answer_a_repeatable_call_goes_to_another_provider(
    serve: Serve, released: threading.Event
) -> None:
    hung = serve(who=lambda _: released.wait(60))
    (well,) = named(serve, "b")
    many = RecordingClient(hung.address, well.address, within=0.3, patient_with=well.address)
    with closing(many):
        assert [many.ask() for _ in range(4)] == ["b"] * 4


def test_after_a_lost_answer_other_calls_report_that_they_may_have_been_carried_out(
    serve: Serve, released: threading.Event
) -> None:
    asked = []

    def hang(_: Any) -> None:
        asked.append(1)
        released.wait(60)

    first, second = serve(do=hang), serve(do=hang)
    with closing(RecordingClient(first.address, second.address, within=0.3)) as many, pytest.raises(Unanswered):
        many.ask("do", again=False)
    assert (len(until(lambda: asked)), len(many.dialled)) == (1, 1)


def test_a_second_unavailable_provider_does_not_hide_that_the_first_may_have_acted(
    serve: Serve, released: threading.Event
) -> None:
    hung = serve(who=lambda _: released.wait(60))
    many = RecordingClient(hung.address, within=0.3)
    with closing(many):
        many.caller._pool._mark_suspect(GONE, Unavailable("it was away before"))  # so that it is called last
        many.addresses = [hung.address, GONE]
        with pytest.raises(Unanswered):
            many.ask()


def test_a_stopping_provider_loses_no_calls(
    two: tuple[RecordingClient, list[RpcServer]], monkeypatch: pytest.MonkeyPatch
) -> None:
    many, (first, _) = two
    # It lingers until its callers have left, which can take longer than LINGER on a busy machine.
    lingering = SimpleNamespace(wait=lambda *_: until(lambda: not first._server.clients))
    monkeypatch.setattr(first, "_clock", lingering)
    stop, answers = threading.Event(), []

    def keep_asking() -> None:
        while not stop.is_set():
            answers.append(many.ask(again=False))

    threads = [threading.Thread(target=keep_asking, daemon=True) for _ in range(4)]
    for thread in threads:
        thread.start()
    until(lambda: answers.count("a") > 20)
    first.stop()  # type: ignore[attr-defined]
    seen = len(answers)
    until(lambda: len(answers) > seen + 50)
    stop.set()
    for thread in threads:
        thread.join(30)
        assert not thread.is_alive()
    assert {many.ask(again=False) for _ in range(20)} == {"b"}


def test_connections_to_a_restarted_provider_are_not_reused(serve: Serve) -> None:
    (first,) = named(serve, "a")
    many = RecordingClient(first.address)
    with closing(many):
        assert many.ask() == "a"
        first.stop()  # type: ignore[attr-defined]
        with pytest.raises(Unavailable) as raised:
            many.ask(again=False)
        assert not raised.value.may_have_happened


@pytest.mark.long
def test_fifty_threads_share_the_connections(two: tuple[RecordingClient, list[RpcServer]]) -> None:
    many, _ = two
    answers: list[Any] = []

    def ask() -> None:
        answers.extend(many.ask("echo", number=number) for number in range(20))

    threads = [threading.Thread(target=ask) for _ in range(50)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join(30)
    assert sorted(one["number"] for one in answers) == sorted(list(range(20)) * 50)
    assert len(many.dialled) <= 100


def test_providers_come_from_the_registry_and_are_kept_if_it_returns_none(serve: Serve) -> None:
    registry, (server,) = MemoryRegistry(MemoryBroker()), named(serve, "a")
    providers = Providers(registry, SERVICE)
    assert list(providers()) == []
    here = register_provider(registry, SERVICE, server.address, {"boot": IdGenerator(SystemClock()).new()})
    until(lambda: list(providers()) == [server.address])
    assert list(registry.members(f"dts/{SERVICE}/providers")) == [f"rpc%3A%2F%2F127.0.0.1%3A{server.address[10:]}"]
    here.close()
    until(lambda: not registry.members(provider_group(SERVICE)))
    assert list(providers()) == [server.address]
    providers.close()
    registry.close()


def test_an_invalid_registered_address_is_ignored() -> None:
    assert provider_addresses({"rubbish": {}, "rpc%3A%2F%2Fhost%3A1": {}, "http%3A%2F%2Fhost": {}}) == ["host:1"]


def test_a_lost_answer_closes_the_idle_connections_only_of_a_silent_provider(serve: Serve) -> None:
    def lose(_: object) -> None:
        raise Unanswered("the store has not answered")

    def nested(_: object) -> str:
        return str(many.ask())

    (server,) = named(serve, "a", lose=lose, nested=nested)
    with closing(RecordingClient(server.address)) as many:
        for silent_for, new_connections in ((0, 0), (30, 1)):
            many.ask("nested")  # leaves two idle connections
            many.dialled.clear()
            many.caller._pool._known[server.address].answered_at -= silent_for
            with pytest.raises(Unanswered):
                many.ask("lose")
            assert (many.ask(), len(many.dialled)) == ("a", new_connections)


class ProviderWithStore:
    """A provider that fails with `error` while one is set, and counts its calls."""

    def __init__(self, serve: Serve, error: Unavailable | None = None) -> None:
        self.error = error
        self.calls = 0
        self.address = serve(who=self._answer).address

    def _answer(self, _: Any) -> str:
        self.calls += 1
        if self.error:
            raise self.error
        return "served"


@pytest.mark.parametrize("kind", [Unavailable, Unready])
def test_a_provider_without_its_store_costs_no_call_and_is_then_avoided(serve: Serve, kind: type[Unavailable]) -> None:
    broken = ProviderWithStore(serve, kind(store_error("no store")))
    with closing(RecordingClient(broken.address, ProviderWithStore(serve).address)) as many:
        assert [many.ask(again=False) for _ in range(10)] == ["served"] * 10
    assert broken.calls == 1


@pytest.mark.parametrize("kind", [Unavailable, Unready, Unanswered])
def test_a_store_that_fails_for_all_providers_gets_only_one_more_call(serve: Serve, kind: type[Unavailable]) -> None:
    providers = [ProviderWithStore(serve, kind(store_error("no store"))) for _ in range(3)]
    with closing(RecordingClient(*(provider.address for provider in providers))) as many:
        for _ in range(10):
            with pytest.raises(kind, match="no store"):
                many.ask()
            # A full store still answers reads.
            many.ask("echo")
        assert sum(provider.calls for provider in providers) == 11

        # When the store is back for two of them, the third costs at most one call.
        providers[0].error = providers[1].error = None
        with suppress(kind):
            many.ask()
        assert [many.ask() for _ in range(6)] == ["served"] * 6


def test_a_refusal_that_is_not_about_the_store_is_not_repeated(serve: Serve) -> None:
    providers = [ProviderWithStore(serve, Unready("the archive is busy")) for _ in range(3)]
    with closing(RecordingClient(*(provider.address for provider in providers))) as many, pytest.raises(Unready):
        many.ask()
    assert sum(provider.calls for provider in providers) == 1


def test_a_missing_provider_does_not_hide_that_the_store_is_down(serve: Serve) -> None:
    with closing(RecordingClient(ProviderWithStore(serve, Unavailable(store_error("no store"))).address, GONE)) as many:
        for _ in range(2):
            with pytest.raises(Unavailable, match="no store"):
                many.ask()
