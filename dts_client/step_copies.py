"""Warns if a program expects `Step.after` or `Step.options` to change the step. They return copies. Internal."""

from __future__ import annotations

import ast
import linecache
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from opcode import opmap
from types import FrameType
from typing import NamedTuple

from dts_client.mistakes import warn_at


class Place(NamedTuple):
    """A call of `after` or `options` in the application's code."""

    method: str
    file: str
    line: int
    module: str


@dataclass(eq=False)
class Copy:
    """Stands for the copies that one place has made of one step, so that a template does not keep them alive."""

    place: Place
    was_sent: bool = False


@dataclass(eq=False)
class Lineage:
    """How a step is related to its copies and originals."""

    made_by: tuple[Copy, ...] = ()
    """The copies that lead from `step()` or `map()` to this step."""
    copies: dict[Place, Copy] = field(default_factory=dict)
    discarded: set[Place] = field(default_factory=set)
    """The calls whose result was thrown away at once. A step shares this set with all its copies."""

    def of_copy(self, method: str, caller: FrameType) -> Lineage:
        """Record a copy of the step, and return the lineage of that copy."""
        place = Place(method, caller.f_code.co_filename, caller.f_lineno, caller.f_globals.get("__name__", ""))
        if _discards_result(caller):
            self.discarded.add(place)
        copy = self.copies.setdefault(place, Copy(place))
        return Lineage((*self.made_by, copy), discarded=self.discarded)


def check_task(lineage: Lineage, function: str) -> None:
    """Warn of the discarded copies of a step that is sent as one task. Other copies may be tasks beside it."""
    for place in sorted(lineage.discarded):
        _warn_of_lost_change(place, function)
    for copy in lineage.made_by:
        copy.was_sent = True


def check_workflow(functions: Mapping[Lineage, str]) -> None:
    """Warn of the steps of a workflow of which a copy was made, unless that copy belongs to another workflow."""
    included = {copy for lineage in functions for copy in lineage.made_by}
    for lineage, function in functions.items():
        for copy in list(lineage.copies.values()):
            if copy in included:
                _warn_of_second_run(copy.place, function)
            elif not (copy.was_sent or lineage.discarded):
                _warn_of_lost_change(copy.place, function)
        check_task(lineage, function)


def _discards_result(caller: FrameType) -> bool:
    """Return whether the running call is a statement of its own. That is, whether its next instruction is POP_TOP."""
    code = caller.f_code.co_code
    following = (code[at] for at in range(caller.f_lasti + 2, len(code), 2) if code[at] != opmap["CACHE"])
    return next(following, None) == opmap["POP_TOP"]


def _warn_of_second_run(place: Place, function: str) -> None:
    fault = f"runs twice, because .{place.method}() returns a copy, and the workflow has both the copy and the original"
    _warn(place, function, fault)


def _warn_of_lost_change(place: Place, function: str) -> None:
    fault = f"runs without this .{place.method}(), because it returns a copy, and that copy was not submitted"
    _warn(place, function, fault)


def _warn(place: Place, function: str, fault: str) -> None:
    name = function.rpartition(":")[2]
    variable, call = _source_of(place) or ("step", f"step.{place.method}(...)")
    advice = f"Write `{variable} = {call}` before anything uses `{variable}`, and use only `{variable}`"
    on_purpose = f"If you want two steps, make each with its own {name}.step(...) or {name}.map(...)"
    warn_at(place.file, place.line, place.module, f"{function} {fault}. {advice}. {on_purpose}")


@cache
def _source_of(place: Place) -> tuple[str, str] | None:
    """Return the variable and the chain of calls on it, like `bill` and `bill.after(backup)`. None if unclear."""
    try:
        tree = ast.parse("".join(linecache.getlines(place.file)))
    except (SyntaxError, ValueError, RecursionError):
        return None
    chains: dict[ast.expr, ast.AST] = {}
    # The walk finds the whole chain before its parts.
    for node in ast.walk(tree):
        start = node
        is_here = False
        while isinstance(start, ast.Call) and isinstance(method := start.func, ast.Attribute):
            if method.attr not in ("after", "options"):
                break
            is_here |= method.attr == place.method and method.end_lineno == place.line
            start = method.value
        if is_here and isinstance(start, ast.Name | ast.Attribute | ast.Subscript):
            chains.setdefault(start, node)
    found = [(ast.unparse(variable), ast.unparse(chain)) for variable, chain in chains.items()]
    return found[0] if len(found) == 1 else None
