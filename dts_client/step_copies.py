"""Warns if a program expects `Step.after` or `Step.options` to change the step. They return copies."""

from __future__ import annotations

import ast
import linecache
from collections.abc import Mapping
from dataclasses import dataclass, field
from functools import cache
from types import FrameType
from typing import NamedTuple

from dts_client.mistakes import discards_result, warn_at


class Place(NamedTuple):
    """A call of `after` or `options` in the application's code."""

    method: str
    file: str
    line: int
    module: str


class Source(NamedTuple):
    """What the code at a place says."""

    methods: str
    """The calls of its chain, like `.after() and .options()`."""
    advice: str
    is_lost: bool = False
    """Whether the copy is assigned to a variable that ends at once, with its turn of a loop or with its function."""


@dataclass(eq=False)
class Copy:
    """Stands for the copies that one place has made of one step, so that a template does not keep them alive."""

    place: Place


@dataclass(eq=False)
class Lineage:
    """How a step is related to its copies and originals."""

    made_by: tuple[Copy, ...] = ()
    """The copies that lead from `step()` or `map()` to this step."""
    copies: dict[Place, Copy] = field(default_factory=dict)
    discarded: set[Place] = field(default_factory=set)
    """The calls whose result was thrown away at once. A step shares this set with all its copies."""
    is_discarded: bool = False

    def of_copy(self, method: str, caller: FrameType) -> Lineage:
        """Record a copy of the step, and return the lineage of that copy."""
        place = Place(method, caller.f_code.co_filename, caller.f_lineno, caller.f_globals.get("__name__", ""))
        if is_discarded := discards_result(caller):
            self.discarded.add(place)
        copy = self.copies.setdefault(place, Copy(place))
        return Lineage((*self.made_by, copy), discarded=self.discarded, is_discarded=is_discarded)


def check_task(lineage: Lineage, function: str) -> None:
    """Warn of the discarded copies of a step that is sent as one task. Other copies may be tasks beside it."""
    # In `steps.extend(map(step.after, others))`, the call looks like a statement of its own, but its copy is used.
    used = {copy.place for copy in lineage.made_by}
    for place in sorted(lineage.discarded - used):
        _warn_of_lost_change(place, function)


def check_workflow(functions: Mapping[Lineage, str]) -> None:
    """Warn of each step whose copy was thrown away, or is in the same workflow.

    Any other copy is no mistake: the program may submit it separately, or have chosen the original.
    """
    included = {copy for lineage in functions for copy in lineage.made_by}
    for lineage, function in functions.items():
        for copy in list(lineage.copies.values()):
            if copy in included:
                _warn_of_second_run(copy.place, function)
            elif _source_of(copy.place).is_lost:
                _warn_of_lost_change(copy.place, function)
        check_task(lineage, function)


def _warn_of_second_run(place: Place, function: str) -> None:
    fault = f"runs twice, because .{place.method}() returns a copy, and the workflow has both the copy and the original"
    _warn(place, function, fault)


def _warn_of_lost_change(place: Place, function: str) -> None:
    fault = f"runs without this {_source_of(place).methods}, because it returns a copy, and that copy is thrown away"
    _warn(place, function, fault)


def _warn(place: Place, function: str, fault: str) -> None:
    name = function.rpartition(":")[2]
    advice = _source_of(place).advice
    on_purpose = f"If you want two steps, make each with its own {name}.step(...) or {name}.map(...)"
    warn_at(place.file, place.line, place.module, f"{function} {fault}. {advice}. {on_purpose}")


@cache
def _source_of(place: Place) -> Source:
    general = Source(f".{place.method}()", _assign("step", f"step.{place.method}(...)"))
    try:
        tree = ast.parse("".join(linecache.getlines(place.file)))
    except (SyntaxError, ValueError, RecursionError):
        return general
    chains: dict[ast.expr, tuple[ast.AST, list[str]]] = {}
    # The walk finds the whole chain before its parts.
    for node in ast.walk(tree):
        start = node
        methods: list[str] = []
        is_here = False
        while isinstance(start, ast.Call) and isinstance(method := start.func, ast.Attribute):
            if method.attr not in ("after", "options"):
                break
            is_here |= method.attr == place.method and method.end_lineno == place.line
            methods.insert(0, f".{method.attr}()")
            start = method.value
        if is_here and isinstance(start, ast.Name | ast.Attribute | ast.Subscript):
            chains.setdefault(start, (node, methods))
    if len(chains) != 1:
        return general
    variable, (chain, methods) = chains.popitem()
    name = ast.unparse(variable)
    is_lost = any(_ends_with_assignment(node, name, chain) for node in ast.walk(tree))
    return Source(" and ".join(dict.fromkeys(methods)), _advice(name, chain, tree), is_lost)


def _ends_with_assignment(node: ast.AST, variable: str, chain: ast.AST) -> bool:
    """Return whether the last statement of a loop or function assigns the copy to its own variable or parameter."""
    if not isinstance(node, ast.For | ast.FunctionDef | ast.AsyncFunctionDef):
        return False
    last = node.body[-1]
    if not isinstance(last, ast.Assign) or last.value is not chain:
        return False
    return list(map(ast.unparse, last.targets)) == [variable] and variable in _names_given_by(node)


def _advice(variable: str, chain: ast.AST, tree: ast.AST) -> str:
    """Say how to keep the copy. An assignment is not enough if the variable is only a second name of the step."""
    call = ast.unparse(chain)
    line = f"{variable} = {call}"
    parents = {child: node for node in ast.walk(tree) for child in ast.iter_child_nodes(node)}
    node = chain
    while node in parents:
        node = parents[node]
        if isinstance(node, ast.For) and _is_only_for(node, variable, (call, line)):
            steps = ast.unparse(node.iter)
            return f"Replace the loop with `{steps} = [{call} for {variable} in {steps}]`"
        if variable in _names_given_by(node):
            return f"Put the result of `{call}` in place of the original, in the list or the caller that it comes from"
    if ast.unparse(parents[chain]) == line:
        return f"Move `{line}` above the lines that pass `{variable}` on, so that no step or list keeps the original"
    return _assign(variable, call)


def _assign(variable: str, call: str) -> str:
    return f"Write `{variable} = {call}` before anything uses `{variable}`, and use only `{variable}`"


def _is_only_for(loop: ast.For, variable: str, statements: tuple[str, ...]) -> bool:
    """Return whether a loop over a named list does nothing but one of these statements."""
    is_over_list = ast.unparse(loop.target) == variable and isinstance(loop.iter, ast.Name | ast.Attribute)
    return is_over_list and len(loop.body) == 1 and ast.unparse(loop.body[0]) in statements


def _names_given_by(node: ast.AST) -> set[str]:
    """Return the variables of a loop, or the parameters of a function."""
    if isinstance(node, ast.For):
        return {name.id for name in ast.walk(node.target) if isinstance(name, ast.Name)}
    if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef):
        return {name.arg for name in ast.walk(node.args) if isinstance(name, ast.arg)}
    return set()
