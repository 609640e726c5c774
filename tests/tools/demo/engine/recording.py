"""Records how a scenario is played."""

from dataclasses import dataclass, field

from common.clock import SystemClock
from dts_tools.demo.engine.observer import Observer
from dts_tools.demo.engine.player import ClaimOutcome, Player
from dts_tools.demo.engine.scenario import Beat, Claim, Gap
from dts_tools.demo.engine.snapshot import SystemSnapshot
from dts_tools.demo.engine.worlds import World, names_of


@dataclass
class RecordingAudience:
    """An Audience. `heard` has all calls in order."""

    heard: list[str] = field(default_factory=list)
    outcomes: list[ClaimOutcome] = field(default_factory=list)

    def opened(self, beat: Beat) -> None:
        self.heard.append(f"opened {beat.id}")

    def doing(self, command: str, *, hurts: bool) -> None:
        self.heard.append(f"{'hurting' if hurts else 'doing'} {command}")

    def awaiting(self, beat: Beat, step: Claim | Gap) -> None:
        self.heard.append(f"awaiting {step.id}")

    def saw(self, picture: SystemSnapshot) -> None:
        pass

    def judged(self, outcome: ClaimOutcome) -> None:
        self.outcomes.append(outcome)
        self.heard.append(f"{'held' if outcome.held else 'broken'} {outcome.step.id}")

    def closed(self, beat: Beat) -> None:
        self.heard.append(f"closed {beat.id}")


def observer_of(world: World) -> Observer:
    return Observer(world, names_of(world))


def player(world: World, listener: RecordingAudience) -> Player:
    return Player(world, observer_of(world), SystemClock(), listener)
