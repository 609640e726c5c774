"""Lets a thread wait for the first of several events, without polling them."""

import threading


class ForwardingEvent(threading.Event):
    """An event that also sets the events to which it is forwarded."""

    def __init__(self) -> None:
        super().__init__()
        self.targets: list[threading.Event] = []

    def set(self) -> None:
        super().set()
        for target in self.targets:
            target.set()


def forward(source: threading.Event, target: threading.Event) -> bool:
    """Set `target` when `source` is set. Returns False if `source` can't do that; then the caller has to poll it."""
    if not isinstance(source, ForwardingEvent):
        return False
    source.targets.append(target)
    if source.is_set():
        target.set()
    return True
