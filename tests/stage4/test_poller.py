"""A value that is read in the background only while somebody asks for it."""

from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import cast

from common.clock import Clock
from stage4_api.manager.poller import Poller


def test_a_rare_caller_can_wait_for_a_new_value() -> None:
    world = SimpleNamespace(now=0.0, leader="s1")
    clock = cast(Clock, SimpleNamespace(monotonic=lambda: world.now))
    poller = Poller("registry", lambda: world.leader, clock, first_read_timeout=60)
    for leader in ("s1", "s2"):
        poller.step()
        poller.wakeup.clear()
        world.now, world.leader = world.now + 15, leader
        with ThreadPoolExecutor() as pool:
            answer = pool.submit(poller.latest, 2.0)
            assert poller.wakeup.wait(60)
            poller.step()
        assert answer.result()[0] == leader
