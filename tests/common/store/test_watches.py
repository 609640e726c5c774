"""A watch gives one hint when its task ends or changes."""

import threading
from collections.abc import Callable

import pytest
from redis import Redis

from common.clock import SystemClock
from common.domain.attempt import Attempt
from common.domain.ids import IdGenerator
from common.domain.result import Reason, failure
from common.domain.status import Answer, Status
from common.domain.task import Submission
from common.features.queries.hints import HintListener
from common.features.queries.watches import CHANGE, END
from common.store.assign import Assignment
from dts_tools.lab.until import until
from tests.stage4.api.conftest import BOOT, ApiBackend


class Store(ApiBackend):
    def submit(self, task_id: str = "t", **fields: object) -> None:
        self.store.submit([Submission.of(task_id=task_id, content="true", **fields)], "me", IdGenerator(SystemClock()))

    def hints(self, watcher: str = "w") -> list[str]:
        return self.store.hints(watcher, 0) if self.redis.exists(self.keys.hints(watcher)) else []


@pytest.fixture
def one(redis: Redis) -> Store:
    return Store(redis)


def _lose(one: Store) -> None:
    one.run("t")
    one.redis.delete(one.keys.agent("agent-1"))
    one.store.requeue(one.store.in_flight_tasks("agent-1"), Reason.AGENT_LOST, "leader")


def _skip(one: Store) -> None:
    one.store.cancel(["first"], "me")
    one.store.promote("leader")


ENDS: dict[str, tuple[dict[str, object], Callable[[Store], object]]] = {
    "report": ({}, lambda one: one.ends(one.run("t"))),
    "cancel": ({}, lambda one: one.store.cancel(["t"], "me")),
    "requeue": ({"on_agent_lost": "fail"}, _lose),
    "skip": ({"needs": ["first"]}, _skip),
    "expire": ({"start_within": 0.01}, lambda one: until(lambda: one.store.expire("leader")[0])),
    "abandon": ({}, lambda one: one.store.abandon([("t", "gone")], "leader", 1)),
}


@pytest.mark.parametrize("way", ENDS)
def test_each_way_to_end_gives_each_watcher_one_hint(one: Store, way: str) -> None:
    fields, end = ENDS[way]
    one.submit("first")
    one.submit(**fields)
    for watcher in ("w", "w", "other"):
        one.store.watch("t", END, watcher)
    end(one)
    assert 0 < one.redis.pttl(one.keys.hints("w")) <= 10_000
    assert (one.hints(), one.hints("other")) == (["end:t"], ["end:t"])
    assert not one.redis.hexists("task:t", "watches")


def test_a_watch_for_the_end_outlasts_output_and_retries(one: Store) -> None:
    one.submit(retries=1, retry_delay=0)
    one.store.watch("t", END, "w")
    held = one.run("t")
    one.prints(held, "hello")
    one.ends(held, failure(Reason.EXIT_CODE, "no"), offset=5)
    assert one.hints() == []
    one.ends(one.run("t"))
    assert one.hints() == ["end:t"]


def test_a_watch_for_a_change_fires_once_at_each_kind_of_change(one: Store) -> None:
    one.submit()
    one.agent()
    held = Attempt("t", 1, "agent-1", BOOT)
    changes: list[Callable[[], object]] = [
        lambda: one.store.assign([Assignment("t", "agent-1", BOOT)], "leader", 1),
        lambda: one.store.mark_dispatched([held], "leader", 1),
        lambda: one.store.start([held], "agent-1", BOOT),
        lambda: (one.prints(held, "a"), one.prints(held, "b", 1)),
        lambda: one.store.cancel(["t"], "me"),
        lambda: one.ends(held, offset=2),
    ]
    for change in changes:
        one.store.watch("t", CHANGE, "w")
        assert one.hints() == []
        change()
        assert one.hints() == ["change:t"]


def test_an_ended_or_unknown_task_is_not_watched(one: Store) -> None:
    one.submit()
    one.store.cancel(["t"], "me")
    before = one.redis.hgetall("task:t")
    assert one.store.watch("t", END, "w") == one.store.progress(["t"])[0]
    assert one.store.watch("unknown", END, "w") is None
    assert one.redis.hgetall("task:t") == before
    assert not one.redis.exists("task:unknown")


def test_a_task_keeps_only_its_newest_watches(one: Store) -> None:
    one.submit()
    for number in range(40):
        one.store.watch("t", END, f"w{number}")
    one.store.cancel(["t"], "me")
    assert [number for number in range(40) if one.hints(f"w{number}")] == list(range(8, 40))


def test_a_hint_that_redis_refuses_does_not_stop_the_end(one: Store) -> None:
    one.submit()
    one.store.watch("t", END, "w")
    one.redis.set(one.keys.hints("w"), "not a list")
    assert one.store.cancel(["t"], "me") == [Answer.OK]
    assert one.store.history("t")[-1]["to"] == Status.CANCELLED


def test_a_listener_stops_after_its_last_waiter_even_if_a_thread_could_not_start(
    one: Store, monkeypatch: pytest.MonkeyPatch
) -> None:
    def refuse(_: threading.Thread) -> None:
        raise RuntimeError("can't start new thread")

    listener, before = HintListener(one.store, SystemClock()), set(threading.enumerate())
    with monkeypatch.context() as patch:
        patch.setattr(threading.Thread, "start", refuse)
        with pytest.raises(RuntimeError), listener.listening("t", END, threading.Event()):
            pass
    with listener.listening("other", END, threading.Event()):
        (thread,) = [one for one in set(threading.enumerate()) - before if one.name == "hints"]
    until(lambda: not thread.is_alive())
