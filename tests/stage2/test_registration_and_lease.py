"""An agent continues while its registration or its lease is valid, and ends its tasks before both have expired."""

from collections.abc import Mapping

import pytest

from common.clock import SystemClock
from common.domain.errors import Unavailable
from stage1_mvp.agent.safety.lease import LeaseHolder, LeaseKeeper

T = 10.0


class FakeLeases:
    """The leases of a server that can be unavailable or lose its data."""

    def __init__(self) -> None:
        self.holder = ""
        self.away = False

    def take(self, agent: str, boot: str, seconds: float, info: Mapping[str, str | int]) -> bool:
        self.answer()
        self.holder = self.holder or boot
        return self.holder == boot

    def renew(self, agent: str, boot: str, seconds: float) -> bool:
        self.answer()
        return self.holder == boot

    def release(self, agent: str, boot: str) -> None: ...

    def server(self) -> str:
        return ""

    def answer(self) -> None:
        if self.away:
            raise Unavailable("away")


class ManualClock(SystemClock):
    now = 1000.0

    def monotonic(self) -> float:
        return self.now


class KeeperHarness:
    """A lease keeper, its last deadline, and whether it gave up."""

    def __init__(self) -> None:
        self.clock, self.leases = ManualClock(), FakeLeases()
        self.registry_until = 0.0
        self.promised, self.lost = 0.0, False
        self.keeper = LeaseKeeper(
            self.leases,  # type: ignore[arg-type]
            LeaseHolder("agent-1", "b", {}, T),
            self.clock,
            request_timeout=0.5,
            on_lost=self.give_up,
            on_deadline=self.promise,
            registered_until=lambda: self.registry_until,
        )
        assert self.keeper.acquire(lambda _: True)

    def give_up(self) -> None:
        self.lost = True

    def promise(self, until: float) -> None:
        self.promised = until

    def after(self, seconds: float) -> KeeperHarness:
        self.clock.now += seconds
        self.keeper.step()
        return self


@pytest.fixture
def harness() -> KeeperHarness:
    return KeeperHarness()


def test_while_the_registration_is_valid_the_agent_survives_the_end_of_its_lease(harness: KeeperHarness) -> None:
    harness.leases.away = True
    harness.registry_until = harness.clock.now + 3 * T
    for _ in range(5):
        assert not harness.after(T / 2).lost
    assert harness.promised == harness.registry_until, "the fence ends what runs when that is over"
    assert harness.after(T).lost


def test_an_expired_lease_is_taken_again(harness: KeeperHarness) -> None:
    harness.registry_until = harness.clock.now + 3 * T
    harness.leases.holder = ""
    assert not harness.after(2 * T).lost
    assert harness.leases.holder == "b"
    harness.registry_until = 0.0
    assert not harness.after(1).lost


def test_a_lease_taken_by_another_boot_is_respected(harness: KeeperHarness) -> None:
    harness.registry_until = harness.clock.now + 3 * T
    harness.leases.holder = "another"
    assert harness.after(1).lost


def test_without_a_registration_only_the_lease_counts(harness: KeeperHarness) -> None:
    harness.leases.holder = ""
    assert harness.after(1).lost


def test_it_gives_up_before_others_consider_it_lost(harness: KeeperHarness) -> None:
    harness.leases.away = True
    harness.registry_until = harness.clock.now + 5
    harness.after(T - 1.2)
    assert harness.lost, "an answer could not come in time any more"


def test_without_answers_it_gives_up_before_the_deadline_of_its_fence(
    harness: KeeperHarness, monkeypatch: pytest.MonkeyPatch
) -> None:
    def time_out() -> None:
        harness.clock.now += 0.5
        raise Unavailable("no answer")

    pause = harness.keeper.step()
    monkeypatch.setattr(harness.leases, "answer", time_out)
    while not harness.lost and harness.clock.now < harness.promised:
        # A real thread always wakes a little late.
        harness.clock.now += pause + 0.001
        pause = harness.keeper.step()
    assert harness.promised - harness.clock.now == pytest.approx(0.5, abs=0.01)
