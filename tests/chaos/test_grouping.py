"""The verdict of a chaos run stays readable with many violations."""

import pytest

from tests.chaos.grouping import grouped

pytestmark = pytest.mark.long


def test_many_equal_violations_are_counted_after_the_rare_ones() -> None:
    late = [f"the message `failed` about run-{number} took {number + 90} s" for number in range(800)]
    rare = [f"I{number} t1: it ran twice\n    evidence" for number in range(4)]
    examples = [f"  {violation}" for violation in late[:3]]
    assert list(grouped([*late, *rare])) == [*rare, "800 times: the message `failed` about … took … s", *examples]
