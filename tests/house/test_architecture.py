"""docs/architecture.md matches the code."""

import re
from pathlib import Path

import pytest

from common.domain.status import FINAL, TRANSITIONS, Status

pytestmark = pytest.mark.long

PAGE = Path(__file__).parents[2] / "docs" / "architecture.md"

ARROW = re.compile(r"(\S+) --> (\S+?)(?:: (.+))?")
GROUP = re.compile(r'state ".*" as (\S+) \{')


def test_the_state_diagram_matches_the_table_of_changes() -> None:
    moves = {
        (before, after, verb.value)
        for verb, move in TRANSITIONS.items()
        for before in (move.before or {"[*]"})
        for after in move.after
    }
    assert {arrow for arrow in _arrows() if arrow[1] != "[*]"} == {(str(b), str(a), v) for b, a, v in moves}


def test_the_final_states_of_the_diagram_match() -> None:
    assert {before for before, after, _ in _arrows() if after == "[*]"} == set(map(str, FINAL))


def _arrows() -> set[tuple[str, str, str]]:
    """Return every arrow as (from, to, verb). An arrow from a group of states applies to each of its states."""
    diagram = re.search(r"stateDiagram-v2\n(.*?)```", PAGE.read_text(), flags=re.DOTALL)
    assert diagram
    members: dict[str, set[str]] = {}
    arrows: list[tuple[str, str, str]] = []
    group = ""
    for line in map(str.strip, diagram[1].splitlines()):
        if opened := GROUP.fullmatch(line):
            group = opened[1]
        elif line == "}":
            group = ""
        elif arrow := ARROW.fullmatch(line):
            before, after, verb = arrow[1], arrow[2], arrow[3] or ""
            members.setdefault(group, set()).update({before, after} & set(map(str, Status)))
            arrows.append((before, after, verb))
        else:
            raise AssertionError(f"can't read {line!r}")
    return {(name, after, verb) for before, after, verb in arrows for name in members.get(before, {before})}
