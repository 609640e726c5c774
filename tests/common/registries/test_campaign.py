"""A leader that has stepped down lets the others run first."""

from contextlib import closing

from common.domain.term import Term
from common.registries.base.campaign import PAUSE_AFTER_TERM
from common.registries.memory import MemoryBroker, MemoryRegistry
from dts_tools.lab.until import until
from tests.support.clock import StoreClock


def test_a_leader_that_takes_a_while_to_stop_still_pauses_before_its_next_term(clock: StoreClock) -> None:
    times: list[float] = []

    def lead(term: Term) -> None:
        times.append(clock.monotonic())
        term.end("enough")
        registry.renew()
        clock.advance(PAUSE_AFTER_TERM / 2)
        times.append(clock.monotonic())

    with closing(MemoryRegistry(MemoryBroker())) as registry:
        registry.campaign("scheduler", "scheduler-1", lead)
        until(lambda: len(times) > 2)

    assert times[2] - times[1] >= PAUSE_AFTER_TERM
