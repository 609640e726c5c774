"""How a process ends."""

import threading
from collections.abc import Callable

from common.process import running
from common.process.running import Signals


class RecordingBoot:
    """A boot that records its calls."""

    def __init__(self, signals: Signals) -> None:
        self.lost, self.seen = threading.Event(), [""]
        self._signals = signals

    def begin(self, pause: Callable[[float], bool]) -> bool:
        self._signals.stop.set()
        return True

    def leave(self, pause: Callable[[float], bool]) -> None:
        self.seen.append("leaves")
        # Sending a second signal ends the tasks at once.
        self._signals.hurry.set()
        assert pause(60)

    def end(self) -> None:
        self.seen.append("ends")

    def abandon(self) -> None: ...


def test_a_process_leaves_the_registry_before_it_ends() -> None:
    signals = Signals()
    boot = RecordingBoot(signals)
    running.run(lambda: boot, signals)
    assert boot.seen[1:] == ["leaves", "ends"]
