"""What a demo shows in a terminal: nothing is cut silently, questions come first, and terms are small."""

import io
from dataclasses import replace

from rich.console import Console
from rich.text import Text

from common.store.keys import Keys
from dts_tools.demo.engine.actions import InjectFault
from dts_tools.demo.engine.names import ScenarioNames
from dts_tools.demo.engine.player import ClaimOutcome
from dts_tools.demo.engine.scenario import SCHEDULERS, Beat, Claim, Disrupt
from dts_tools.demo.engine.snapshot import RegistrySnapshot, SystemSnapshot
from dts_tools.demo.engine.texts import load
from dts_tools.demo.probes.members import has_leader
from dts_tools.demo.terminal.drawing import drawing
from dts_tools.demo.terminal.fitting import Fitting
from dts_tools.demo.terminal.narrator import Narrator
from dts_tools.demo.terminal.pace import KeyPace
from dts_tools.demo.terminal.panels import Panel, Row
from stage2_zk.scenario import SCENARIO

PHRASES, TEXTS = load("dts_tools.demo.terminal.phrases", "en"), load(SCENARIO.texts, "en")
OLD, NEW = 1_798_299_520_000_001, 1_798_299_520_000_007
PICTURE = SystemSnapshot(
    ScenarioNames(Keys(), "redis://localhost"),
    registry=RegistrySnapshot(schedulers={"scheduler-2": {}}, leader="scheduler-2", epoch=NEW),
    epochs=(OLD, NEW),
)


class Lesson:
    """Narrates one step by key. `at_waits` has everything that was shown at each wait."""

    def __init__(self, beat: Beat) -> None:
        self.output, self.at_waits = io.StringIO(), list[str]()
        console, scenario = Console(file=self.output, width=100), replace(SCENARIO, beats=[beat])
        self.narrator = Narrator(console, scenario, TEXTS, PHRASES, KeyPace(self._pressed), lambda: PICTURE)
        self.narrator.opened(beat)

    def _pressed(self, seconds: float | None) -> str:
        if seconds is None:
            self.at_waits.append(self.output.getvalue())
        return ""


def test_the_explanation_of_a_fault_comes_after_the_question() -> None:
    lesson = Lesson(Beat("kill-leader", Disrupt(InjectFault("kill", "leader")), look=()))
    lesson.narrator.doing("dts fault kill leader", hurts=True)
    answer, (asked,) = TEXTS("kill-leader.say")[:30], lesson.at_waits
    assert "what will happen?" in asked
    assert answer not in asked
    assert answer in lesson.output.getvalue()


def test_a_claim_can_pause_the_demo_and_its_terms_count_from_one() -> None:
    claim = Claim("steps-down", has_leader(), pause=True)
    beat = Beat("stale-leader", claim, look=(SCHEDULERS,))
    lesson = Lesson(beat)
    lesson.narrator.judged(ClaimOutcome(beat, claim, True, True, True, "", 0, PICTURE, {"old": OLD, "new": NEW}))
    (paused,) = lesson.at_waits
    assert TEXTS("stale-leader.steps-down", old=1, new=2) in paused
    lesson.narrator.close()
    assert lesson.output.getvalue().split()[-3:] == ["scheduler-2", "leads", "2"]


def test_a_table_says_how_many_rows_it_leaves_out_and_keeps_the_notable_ones() -> None:
    shown = _fitted(room=9, lines=1, panels=["processes"])
    assert [line.strip() for line in shown[4:]] == ["row-0", "row-1", "row-2", "row-11", "… and 8 more"]


def test_tables_and_lines_without_room_are_named() -> None:
    shown = _fitted(room=12, lines=20, panels=["tasks", "agents"])
    assert len(shown) == 12
    assert shown[:2] == ["… earlier lines left out: 16", "line 16"]
    assert "No room for: Agents" in shown[-1]


def _fitted(room: int, lines: int, panels: list[str]) -> list[str]:
    rows = [Row(str(number), (f"row-{number}",), notable=number == 11) for number in range(12)]
    output = io.StringIO()
    console = Console(file=output, width=100)
    frame = Fitting(console, PHRASES, room).frame(
        [Text(f"line {number}") for number in range(lines)],
        [Panel(name, (), ("process",), rows) for name in panels],
        lambda shown: drawing(shown, PHRASES),
    )
    console.print(frame)
    return output.getvalue().splitlines()
