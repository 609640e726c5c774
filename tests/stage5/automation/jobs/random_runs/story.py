"""What all stories share: random moves, and the text that a failing seed prints."""

from collections.abc import Callable, Sequence
from random import Random
from typing import Any, NamedTuple

from tests.stage5.automation.jobs.random_runs.cluster import Cluster


class Move(NamedTuple):
    weight: float
    make: Callable[[Any], None]
    targets: Sequence[Any]


class Story:
    length = 0
    """The number of its random moves."""

    def __init__(self, cluster: Cluster, random: Random) -> None:
        self.cluster = cluster
        self.random = random
        self.lines: list[str] = []

    def moves(self) -> list[Move]:
        raise NotImplementedError

    def observe(self) -> None:
        """Let the services work, and show the model what has happened."""
        raise NotImplementedError

    def finish(self) -> None:
        raise NotImplementedError

    def play(self) -> None:
        for _ in range(self.length):
            moves = [move for move in self.moves() if move.targets]
            (move,) = self.random.choices(moves, [move.weight for move in moves])
            self.make(move.make, self.random.choice(move.targets))
        self.finish()

    def make(self, move: Callable[[Any], None], target: Any) -> None:
        self.lines.append(f"{move.__name__.replace('_', ' ')} {self.name(target)}")
        move(target)
        self.observe()

    def note(self, outcome: str) -> None:
        self.lines[-1] += f"; {outcome}"

    def name(self, target: Any) -> str:
        return str(target)
