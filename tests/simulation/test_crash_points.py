"""Whatever happens to a process at a crash point, no task is lost and none runs twice at once."""

import pytest

from tests.simulation.crash_points import broken


@pytest.mark.long
@pytest.mark.parametrize("stages", [[1, 4], [2, 3]], ids=str)
@pytest.mark.parametrize("seed", [1, 2], ids=["plain", "tuned"])
def test_failures_at_all_crash_points_break_no_invariant(stages: list[int], seed: int) -> None:
    """`python -m tests.simulation.crash_points 5` tries stage 5, whose runs are several times as long."""
    assert broken(stages, [seed]) == []


@pytest.mark.long
def test_failures_in_the_exchange_of_a_joined_agent_break_no_invariant() -> None:
    assert broken(["exchange"]) == []
