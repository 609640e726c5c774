"""Processes that are members and leaders are frozen, killed and replaced. The others notice in time."""

import pytest

from common.contracts import Registry
from common.registries.base.polling import RENEWALS_PER_SESSION
from common.registries.base.watching import POLL_INTERVAL
from dts_tools.lab.until import until
from dts_tools.testing.contracts.observers import ELECTION, GROUP, TermRecorder, WatchRecorder, boots
from tests.common.registries.member_processes import StartMember
from tests.common.registries.registry_server import LONG_SESSION, SESSION, SOON, RegistryServer

pytestmark = pytest.mark.long

IN_TIME = SESSION + POLL_INTERVAL + SOON
"""How many seconds it may take until a silent process has disappeared for all others. Redis announces no expiry."""


def nobody_leads_and_nobody_is_there(registry: Registry) -> bool:
    return registry.leader(ELECTION) is None and not registry.members(GROUP)


@pytest.mark.timed
def test_a_frozen_process_disappears_in_time_and_finds_its_term_lost_afterwards(
    backend: RegistryServer, start: StartMember
) -> None:
    other, seen, leading = backend.handle(LONG_SESSION), WatchRecorder(), TermRecorder()
    frozen = start("agent-1", "b1")
    epoch = frozen.told("leads")["epoch"]
    frozen.told("proved")
    other.watch(GROUP, seen)
    other.campaign(ELECTION, "agent-2", leading)
    until(lambda: seen.told and seen.told[-1] == {"agent-1": "b1"})
    frozen.freeze()
    until(lambda: leading.leads and seen.told[-1] == {}, within=IN_TIME)
    frozen.thaw()
    (lost,) = until(lambda: frozen.events("lost"), what="it to notice that its term is lost")
    assert lost["epoch"] == epoch < leading.terms[0].epoch
    assert lost["acted"] < leading.began[0]
    until(lambda: boots(other) == {"agent-1": "b1"}, what="it to register again")
    assert leading.leads
    assert other.leader(ELECTION) == ("agent-2", leading.terms[0].epoch)


def test_a_frozen_process_that_was_replaced_stays_away(backend: RegistryServer, start: StartMember) -> None:
    other, session = backend.handle(LONG_SESSION), 40
    frozen = start("agent-1", "b1", DTS_SESSION=str(session))
    frozen.told("proved")
    frozen.freeze()
    other.register(GROUP, "agent-1", {"boot": "b2"})
    until(lambda: boots(other) == {"agent-1": "b2"}, within=session / 2)
    frozen.thaw()
    frozen.told("unproved")
    frozen.close()
    frozen.told("closed")
    assert boots(other) == {"agent-1": "b2"}


@pytest.mark.timed
def test_a_killed_process_disappears_in_time(backend: RegistryServer, start: StartMember) -> None:
    other, leading = backend.handle(LONG_SESSION), TermRecorder()
    killed = start("agent-1", "b1")
    epoch = killed.told("leads")["epoch"]
    killed.told("proved")
    other.campaign(ELECTION, "agent-2", leading)
    killed.kill()
    until(lambda: leading.leads and boots(other) == {}, within=IN_TIME)
    assert leading.terms[0].epoch > epoch


def test_a_process_that_ends_disappears_at_once(backend: RegistryServer, start: StartMember) -> None:
    other, leading = backend.handle(LONG_SESSION), TermRecorder()
    ending = start("agent-1", "b1", DTS_SESSION=str(LONG_SESSION))
    ending.told("leads")
    ending.told("proved")
    other.campaign(ELECTION, "agent-2", leading)
    ending.close()
    until(lambda: leading.leads and boots(other) == {})
    assert ending.told("lost")["at"] < leading.began[0]


@pytest.mark.timed
def test_of_two_processes_with_the_same_id_the_later_one_stays(backend: RegistryServer, start: StartMember) -> None:
    other, seen = backend.handle(LONG_SESSION), WatchRecorder()
    earlier = start("agent-1", "b1")
    earlier.told("proved")
    other.watch(GROUP, seen)
    until(lambda: seen.told)
    later = start("agent-1", "b2")
    later.told("proved")
    earlier.told("unproved")
    # The earlier one has had several turns to renew by then.
    renewals = len(later.events("proved"))
    until(lambda: len(later.events("proved")) >= renewals + RENEWALS_PER_SESSION)
    assert seen.told == [{"agent-1": "b1"}, {"agent-1": "b2"}]
    assert not later.events("unproved")
