"""A busy machine gets more time, but no claim becomes weaker."""

from itertools import chain, repeat

import pytest

from common.clock import SystemClock
from dts_tools.demo.engine.in_process import InProcessWorld
from dts_tools.demo.engine.player import ClaimFailed, Player, QuietListener
from dts_tools.demo.engine.scenario import IMMEDIATE_TIMEOUT, Beat, Claim
from dts_tools.demo.engine.slow_machine import settings_for_load
from dts_tools.demo.engine.snapshot import RegistrySnapshot, SystemSnapshot
from dts_tools.demo.probes.members import registered
from dts_tools.lab.fair_clock import FairClock
from tests.tools.demo.engine.recording import observer_of

pytestmark = pytest.mark.long

EMPTY = RegistrySnapshot()
ONE = RegistrySnapshot({"agent-1": {}})
HAS_ONE = registered("agent", 1)


def _holds(world: InProcessWorld, claim: Claim, *registries: RegistrySnapshot | None, patience: float = 30) -> bool:
    """Check a claim while the observer sees these registries, and then always the last one."""
    observer = observer_of(world)
    seen = chain(registries, repeat(registries[-1]))
    observer.look = lambda: SystemSnapshot(observer.names, registry=next(seen))  # type: ignore[method-assign]
    player = Player(world, observer, SystemClock(), QuietListener(), patience=patience)
    try:
        player.play_beat(Beat("beat", claim, look=()))
    except ClaimFailed:
        return False
    return True


def test_time_limits_follow_the_load_except_for_at_once(
    inside: InProcessWorld, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(FairClock, "passed", lambda _: 0.0)
    late = (EMPTY, EMPTY, EMPTY, EMPTY, ONE)
    assert _holds(inside, Claim("soon", HAS_ONE), *late, patience=0.001)
    assert not _holds(inside, Claim("at-once", HAS_ONE, within=IMMEDIATE_TIMEOUT), *late, patience=0.001)


def test_a_look_that_the_registry_misses_does_not_make_a_lasting_claim_false(inside: InProcessWorld) -> None:
    stays = Claim("stays", HAS_ONE, lasts=0.05)
    assert _holds(inside, stays, ONE, None, ONE)
    assert not _holds(inside, stays, ONE, EMPTY, ONE)


@pytest.mark.parametrize(("load", "lease"), [(1, "2"), (10_000, "5")])
def test_short_leases_grow_on_a_busy_machine(monkeypatch: pytest.MonkeyPatch, load: int, lease: str) -> None:
    monkeypatch.setattr("os.getloadavg", lambda: (load, 0, 0))
    others = {"DTS_SESSION": "10", "DTS_SLOTS": "4"}
    assert settings_for_load({"DTS_LEASE": "2", **others}) == {"DTS_LEASE": lease, **others}
