"""The pace of a demo: at once, with time to read, or key by key."""

import os

import pytest

from dts_tools.demo.terminal.keyboard import keyboard
from dts_tools.demo.terminal.pace import KeyPace, NoPause, Quit, ReadingPace


class Keys:
    """Simulates keys, and records the waiting times."""

    def __init__(self, *keys: str) -> None:
        self._keys = list(keys)
        self.waited: list[float | None] = []

    def __call__(self, seconds: float | None) -> str:
        self.waited.append(seconds)
        return self._keys.pop(0) if self._keys else ""


def test_at_once_does_not_wait() -> None:
    NoPause().settle()
    NoPause().rest("a long story")
    assert NoPause().hint == ""


def test_the_time_to_read_depends_on_the_length_of_the_text() -> None:
    keys = Keys()
    for text in ("short", "x" * 140, "字" * 70, "x" * 10_000):
        ReadingPace(keys).rest(text)
    assert keys.waited == [2.0, 5.0, 5.0, 12.0]


def test_key_by_key_waits_for_a_key_without_a_limit() -> None:
    keys = Keys(" ")
    KeyPace(keys).rest("text")
    assert keys.waited == [None]


def test_early_keys_are_ignored_except_q() -> None:
    keys = Keys("x", "y", "", " ")
    pace = KeyPace(keys)
    pace.settle()
    pace.rest("text")
    assert keys.waited == [0, 0, 0, None]
    with pytest.raises(Quit):
        KeyPace(Keys("x", "q")).settle()


@pytest.mark.parametrize("pace", [ReadingPace, KeyPace])
def test_q_quits(pace: type[ReadingPace] | type[KeyPace]) -> None:
    with pytest.raises(Quit):
        pace(Keys("q")).rest("text")


def test_keys_may_come_from_elsewhere() -> None:
    reading, writing = os.pipe()
    try:
        with keyboard(reading) as pressed:
            assert pressed(0) == ""
            os.write(writing, b" ")
            assert pressed(None) == " "
    finally:
        os.close(writing)
        os.close(reading)
