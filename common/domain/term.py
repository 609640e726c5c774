"""Term: the time in which one scheduler leads."""

import threading
from collections.abc import Iterable

from common.domain.status import Answer


class Term:
    """One term of leadership. Thread-safe."""

    def __init__(self, leader: str, epoch: int, lost: threading.Event | None = None) -> None:
        """`epoch` increases with every term."""
        self.leader = leader
        self.epoch = epoch
        self.lost = lost or threading.Event()
        """Set as soon as leadership is in doubt, before another candidate can lead; never cleared."""
        self.why = ""
        """Why the leader ended the term itself."""

    def check(self, answers: Iterable[Answer]) -> None:
        """Step down if the store has answered FENCED to one of this leader's commands: a newer leader exists."""
        if Answer.FENCED in answers:
            self.end("a newer term has begun")

    def end(self, why: str) -> None:
        """Let the leader step down. Further calls don't change the reason."""
        if not self.why:
            self.why = why
        self.lost.set()
