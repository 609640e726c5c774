"""Refuses a step if the program has expected `Step.after` or `Step.options` to change it. They return copies."""

from __future__ import annotations

from dataclasses import dataclass, field
from types import FrameType
from typing import NamedTuple

from dts_client.errors import InvalidTask
from dts_client.mistakes import discards_result


class Place(NamedTuple):
    """A call of `after` or `options` in the application's code."""

    method: str
    file: str
    line: int


@dataclass(eq=False)
class Lineage:
    """How a step is related to its copies and originals."""

    made_by: frozenset[Place] = frozenset()
    """The calls that lead from `step()` or `map()` to this step."""
    copied_by: Place | None = None
    """The first call that has made a copy of this step."""
    discarded: set[Place] = field(default_factory=set)
    """The calls whose result was thrown away at once. A step shares this set with all its copies."""
    is_discarded: bool = False

    def of_copy(self, method: str, caller: FrameType) -> Lineage:
        """Record a copy of the step, and return the lineage of that copy."""
        place = Place(method, caller.f_code.co_filename, caller.f_lineno)
        self.copied_by = self.copied_by or place
        if is_discarded := discards_result(caller):
            self.discarded.add(place)
        return Lineage(self.made_by | {place}, discarded=self.discarded, is_discarded=is_discarded)

    def check(self, function: str) -> None:
        """Raise InvalidTask if the step lacks a change that the program has made, and so can't be submitted."""
        # In `steps.extend(map(step.after, others))`, the call looks like a statement of its own, but its copy is used.
        place = self.copied_by or min(self.discarded - self.made_by, default=None)
        if place is None:
            return
        name = function.rpartition(":")[2]
        raise InvalidTask(
            f"{function}: .{place.method}() in line {place.line} of {place.file} has returned a changed copy of this "
            "step, but the step is submitted without that change. Keep the copy, "
            f"like `step = step.{place.method}(...)`, before any other step or list gets the step. "
            f"If you want two steps, make each with its own {name}.step(...) or {name}.map(...)"
        )
