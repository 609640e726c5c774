"""Ids are unique and increase, even if the clock changes."""

import threading
from concurrent.futures import ThreadPoolExecutor

import pytest

from common.clock import SystemClock
from common.domain.ids import IdGenerator


class ManualClock(SystemClock):
    def __init__(self, now: float) -> None:
        self.now = now

    def time(self) -> float:
        return self.now


def zeros(count: int) -> bytes:
    return bytes(count)


def test_an_id_has_the_form_of_a_ulid() -> None:
    clock = ManualClock(1469918176.385)
    # The timestamp from the example in the specification of ULID.
    assert IdGenerator(clock, zeros).new() == "01ARYZ6S41" + "0" * 16
    clock.now = (2**48 - 1) / 1000
    assert IdGenerator(clock, lambda count: b"\xff" * count).new() == "7" + "Z" * 25


def test_ids_within_one_millisecond_increase() -> None:
    ids = IdGenerator(ManualClock(1_000.0)).batch(1000)
    assert ids == sorted(set(ids))
    assert len({text[:10] for text in ids}) == 1


def test_a_batch_of_ids_equals_single_ones() -> None:
    clock = ManualClock(1_000.0)
    one_by_one, batches = (
        IdGenerator(clock, lambda _: b"\x55" * 4 + zeros(6)),
        IdGenerator(clock, lambda _: b"\x55" * 4 + zeros(6)),
    )
    expected = [one_by_one.new() for _ in range(5000)]
    assert [*batches.batch(1), *batches.batch(0), *batches.batch(2222), *batches.batch(2777)] == expected


def test_an_id_does_not_reveal_the_next_one() -> None:
    ids = IdGenerator(ManualClock(1_000.0))
    given = [ids.new() for _ in range(10)]
    assert given == sorted(given)
    assert len({text[:-3] for text in given}) == 10


def test_ids_increase_with_the_clock() -> None:
    clock = ManualClock(1_000.0)
    ids = IdGenerator(clock)
    first = ids.new()
    clock.now += 0.001
    assert ids.new()[:10] > first[:10]


def test_ids_increase_even_if_the_clock_is_set_back() -> None:
    clock = ManualClock(1_000.0)
    ids = IdGenerator(clock)
    given = [ids.new()]
    for now in (999.0, 500.0, 1_000.0, 1_000.001):
        clock.now = now
        given += ids.batch(3)
    assert given == sorted(set(given))


def test_two_generators_return_different_ids() -> None:
    clock = ManualClock(1_000.0)
    assert IdGenerator(clock).new() != IdGenerator(clock).new()


@pytest.mark.parametrize("threads", [8])
def test_many_threads_never_get_the_same_id(threads: int) -> None:
    ids, together = IdGenerator(SystemClock()), threading.Barrier(threads)

    def draw(_: int) -> list[str]:
        together.wait()
        return ids.batch(2000)

    with ThreadPoolExecutor(threads) as pool:
        given = list(pool.map(draw, range(threads)))
    assert all(batch == sorted(batch) for batch in given)
    assert len({text for batch in given for text in batch}) == threads * 2000
