"""Plays the demo of a stage on fakeredis, and prints one line for each claim."""

import os
import time
from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import TYPE_CHECKING

from rich.console import Console
from rich.text import Text

from common.clock import SystemClock
from common.domain.errors import DtsError
from dts_tools.demo.engine.observer import Observer
from dts_tools.demo.engine.player import ClaimFailed, ClaimOutcome, Player, QuietListener
from dts_tools.demo.engine.scenario import Beat, Claim, Scenario
from dts_tools.demo.engine.slow_machine import LONG_LEASES, is_busy
from dts_tools.demo.engine.texts import load
from dts_tools.demo.engine.worlds import World, in_process, names_of
from dts_tools.demo.terminal.narrator import verdict
from dts_tools.lab.errors import StartFailed
from dts_tools.lab.stages import StageSpec
from dts_tools.lab.until import WaitTimeout

if TYPE_CHECKING:
    from dts_tools.demo.engine.in_process import InProcessWorld

SERVERS = {"kafka": "Kafka", "zookeeper": "ZooKeeper"}
WARNINGS = 10
"""How many of the roles' last warnings and errors are shown after a failure."""


@dataclass(slots=True)
class ReplayResult:
    """What the replay of one stage has checked. Claims and gaps have ids like `kill-agent.noticed`."""

    stage: int
    held: list[str] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    """What the stage can't do yet, as its demo shows."""
    left_out: dict[str, str] = field(default_factory=dict)
    """The claims that were not played, each with the server that it needs."""
    failure: str = ""
    """The false claim or the error that has ended the replay; '' if it has passed."""
    seconds: float = 0.0

    def document(self) -> dict[str, object]:
        """Return it as `--json` prints it."""
        claims = {"held": self.held, "gaps": self.gaps, "leftOut": self.left_out}
        return {"stage": self.stage, **claims, "failure": self.failure or None, "seconds": self.seconds}


class StageReplay(QuietListener):
    """The replay of one stage. It ends at the first false claim, because later steps build on the earlier ones."""

    def __init__(self, spec: StageSpec, scenario: Scenario, language: str, console: Console) -> None:
        self._spec, self._scenario, self._console = spec, scenario, console
        self._texts, self._phrases = load(scenario.texts, language), load("dts_tools.demo.terminal.phrases", language)
        self._result = ReplayResult(spec.number)
        self._logged_before: set[str] = set()
        """The log lines from before the current step."""

    def run(self) -> ReplayResult:
        """Start the stage, play all steps that need no real server, and remove it. Raises LabError."""
        self._print(Text(self._phrases("demo.title", number=self._spec.number, title=self._texts("title")), "bold"))
        begun = time.monotonic()
        try:
            # All roles share one core, and nobody watches the leases expire.
            with in_process(self._spec, {**self._scenario.settings, **LONG_LEASES}) as world:
                try:
                    self._play(world)
                except (DtsError, WaitTimeout) as error:
                    self._report_failure(error, world)
        except StartFailed as error:
            self._result.failure = error.what
            self._print(Text(f"✗ {error}", "red"), indent=4)
        self._result.seconds = round(time.monotonic() - begun, 1)
        self._print(Text())
        return self._result

    def judged(self, outcome: ClaimOutcome) -> None:
        if outcome.held:
            checked = self._result.held if isinstance(outcome.step, Claim) else self._result.gaps
            checked.append(f"{outcome.beat.id}.{outcome.step.id}")
        # The last line is a command for a real server.
        self._print(*verdict(outcome, self._texts, self._phrases)[:-1], indent=4)

    def _play(self, world: InProcessWorld) -> None:
        player = Player(world, Observer(world, names_of(world)), SystemClock(), self)
        player.skip_wait_for_leases = world.skipper.skip_wait_for_leases
        for number, beat in enumerate(self._scenario, 1):
            self._print(Text(f"{number:>2}  {self._texts(f'{beat.id}.title')}", "cyan"))
            if beat in self._scenario.in_process:
                self._logged_before = {line for member in world.members() for line in world.said(member.name)}
                player.play_beat(beat)
            else:
                self._leave_out(beat, number)

    def _leave_out(self, beat: Beat, number: int) -> None:
        self._result.left_out |= {f"{beat.id}.{claim.id}": beat.needs for claim in beat.claims}
        command = f"dts demo {self._spec.number} --profile real --again {number}"
        reason = self._phrases("replay.left_out", server=SERVERS.get(beat.needs, beat.needs), command=command)
        self._print(Text(f"– {reason}", "yellow"), indent=4)

    def _report_failure(self, error: Exception, world: World) -> None:
        if isinstance(error, ClaimFailed):
            outcome = error.outcome
            self._result.failure = (
                f"{outcome.beat.id}.{outcome.step.id}: expected {outcome.expected!r}, seen {outcome.seen!r}"
            )
        else:
            self._result.failure = str(error)
            self._print(Text(f"✗ {error}", "red"), indent=4)
        if is_busy():
            busy = os.getloadavg()[0]
            self._print(Text(self._phrases("replay.busy", load=busy, number=self._spec.number), "yellow"), indent=4)
        if warnings := self._warnings(world):
            self._print(Text(self._phrases("replay.warnings")), *(Text(line, "dim") for line in warnings), indent=4)

    def _warnings(self, world: World) -> list[str]:
        """Return the last warnings and errors that the roles have logged during the current step."""
        logged = sorted((text, member.name) for member in world.members() for text in world.said(member.name))
        new = [(text, member) for text, member in logged if text not in self._logged_before]
        return [f"  {member}: {text}" for text, member in new if text.split()[1] != "INFO"][-WARNINGS:]

    def _print(self, *lines: Text, indent: int = 0) -> None:
        for line in lines:
            self._console.print(Text(" " * indent) + line, soft_wrap=True)


def replay_stage(spec: StageSpec, scenario: Scenario, language: str, console: Console) -> ReplayResult:
    """Replay one stage in this process. Raises LabError."""
    return StageReplay(spec, scenario, language, console).run()


def print_totals(results: Sequence[ReplayResult], language: str, console: Console) -> None:
    """Print one line for each stage."""
    phrases = load("dts_tools.demo.terminal.phrases", language)
    for result in results:
        values = {"number": result.stage, "held": len(result.held), "seconds": result.seconds}
        if result.failure:
            line = Text(phrases("replay.failed", failure=result.failure, **values), "bold red")
        else:
            line = Text(phrases("replay.passed", left_out=len(result.left_out), **values), "green")
        console.print(line, soft_wrap=True)
