"""Time limits of the course on a busy machine."""

from pathlib import Path
from types import SimpleNamespace

import pytest

from dts_tools.lab import fair_clock


def test_seconds_pass_slower_while_others_run(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    busy = tmp_path / "loadavg"
    busy.write_text("99.0 99.0 99.0 999/999 1")
    monkeypatch.setattr(fair_clock, "LOAD", busy)
    now = [100.0]
    monkeypatch.setattr(fair_clock, "time", SimpleNamespace(monotonic=lambda: now[0]))
    clock = fair_clock.FairClock()
    now[0] += 2 * fair_clock.MOST
    assert clock.passed() == 2
    busy.write_text("0.0 0.0 0.0 1/999 1")
    now[0] += 3
    assert clock.passed() == 5


def test_nothing_is_looked_at_again_after_the_last_look() -> None:
    looks: list[int] = []
    assert fair_clock.poll_until(lambda: looks.append(1), within=0) is None
    assert looks == [1]
