"""Callbacks may raise errors, hang, or close their caller. Others are not affected."""

import threading
from collections.abc import Iterator, Mapping

import pytest

from common.contracts import MemberInfo
from common.domain.term import Term
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import ELECTION, GROUP, TermRecorder, WatchRecorder, boots
from tests.common.registries.registry_server import LONG_SESSION, RegistryServer


@pytest.fixture
def free() -> Iterator[threading.Event]:
    """Set at the end, so that hanging callbacks return."""
    event = threading.Event()
    yield event
    event.set()


@pytest.mark.long
def test_a_hanging_watcher_blocks_no_others(backend: RegistryServer, free: threading.Event) -> None:
    registry, other, seen, leading, hanging = (
        backend.handle(),
        backend.handle(LONG_SESSION),
        WatchRecorder(),
        TermRecorder(),
        threading.Event(),
    )

    def hangs(_members: Mapping[str, MemberInfo]) -> None:
        hanging.set()
        free.wait()

    registry.watch(GROUP, hangs)
    assert hanging.wait(30)
    registry.watch(GROUP, seen)
    registration = registry.register(GROUP, "agent-1", {"boot": "b1"})
    registry.campaign(ELECTION, "agent-1", leading)
    until(lambda: leading.leads and seen.told[-1:] == [{"agent-1": "b1"}] and boots(other) == {"agent-1": "b1"})
    proved = registration.proved_until
    until(lambda: registration.proved_until > proved)
    registry.close()
    until(lambda: boots(other) == {} and other.leader(ELECTION) is None)


def test_a_watcher_that_always_raises_still_gets_each_change(backend: RegistryServer) -> None:
    registry, seen = backend.handle(), WatchRecorder()

    def raises(members: Mapping[str, MemberInfo]) -> None:
        seen(members)
        raise ValueError("a fault of the watcher")

    registry.watch(GROUP, raises)
    until(lambda: seen.told[-1:] == [{}])
    registration = registry.register(GROUP, "agent-1", {"boot": "b1"})
    until(lambda: seen.told[-1] == {"agent-1": "b1"})
    registration.close()
    until(lambda: seen.told[-1] == {})


def test_a_watcher_can_close_its_watch_and_a_leader_the_whole_registry(backend: RegistryServer) -> None:
    registry, other = backend.handle(LONG_SESSION), backend.handle(LONG_SESSION)
    made, told, closed = threading.Event(), threading.Event(), threading.Event()

    def once(_members: Mapping[str, MemberInfo]) -> None:
        made.wait(30)
        watch.close()
        told.set()

    watch = registry.watch(GROUP, once)
    made.set()
    assert told.wait(30)

    def lead(_term: Term) -> None:
        registry.close()
        closed.set()

    registry.campaign(ELECTION, "agent-1", lead)
    assert closed.wait(30)
    until(lambda: other.leader(ELECTION) is None)


@pytest.mark.long
def test_a_hanging_leader_loses_its_term_when_its_registry_is_closed(
    backend: RegistryServer, free: threading.Event, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("common.registries.base.campaign.CLOSE_TIMEOUT", 120)
    registry, other, leading, terms = backend.handle(LONG_SESSION), backend.handle(LONG_SESSION), TermRecorder(), []

    def hangs(term: Term) -> None:
        terms.append(term)
        free.wait()

    registry.campaign(ELECTION, "agent-1", hangs)
    until(lambda: terms)
    other.campaign(ELECTION, "agent-2", leading)
    closing = threading.Thread(target=registry.close)
    closing.start()
    until(lambda: leading.leads, what="the office to be released while `close` still waits")
    assert terms[0].lost.is_set()
    free.set()
    closing.join()
