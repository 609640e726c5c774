"""Splits a Python file into the definitions that can change one by one."""

import ast
from collections import defaultdict
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property

NAMELESS = ""
"""The name of the statements that define nothing, like a call at the top of a module."""
Function = ast.FunctionDef | ast.AsyncFunctionDef


@dataclass(frozen=True)
class Definition:
    """A function, a method, a constant, an import, or a class without its methods."""

    nodes: list[ast.AST]

    @cached_property
    def code(self) -> list[str]:
        """It is the same for definitions that differ only in comments and layout."""
        return [ast.dump(node) for node in self.nodes]

    @cached_property
    def names(self) -> set[str]:
        """The names that it uses."""
        found = set()
        for node in self._all_nodes:
            match node:
                case ast.Name(id=name) | ast.Attribute(attr=name) | ast.alias(name=name):
                    found.add(name)
        return found

    @cached_property
    def imports(self) -> set[str]:
        """The full names of what it imports."""
        found = set()
        for node in self._all_nodes:
            match node:
                case ast.Import():
                    found.update(alias.name for alias in node.names)
                case ast.ImportFrom():
                    found.update(f"{node.module}.{alias.name}" for alias in node.names)
        return found

    @cached_property
    def strings(self) -> set[str]:
        return {
            node.value for node in self._all_nodes if isinstance(node, ast.Constant) and isinstance(node.value, str)
        }

    @property
    def is_cached(self) -> bool:
        """Whether it is a function whose later callers get the result of the first one."""
        decorators = [
            decorator for node in self.nodes if isinstance(node, Function) for decorator in node.decorator_list
        ]
        return bool(Definition(decorators).names & {"cache", "lru_cache"})

    @cached_property
    def _all_nodes(self) -> list[ast.AST]:
        return [inner for node in self.nodes for inner in ast.walk(node)]


def definitions_in(source: bytes, path: str) -> dict[str, Definition]:
    """Return the definitions by names like `Class.method`. Raises SyntaxError."""
    nodes = defaultdict(list)
    for statement in ast.parse(source, path).body:
        for name, node in _parts_of(statement):
            nodes[name].append(node)
    return {name: Definition(found) for name, found in nodes.items()}


def changed_names(old: dict[str, Definition], new: dict[str, Definition]) -> list[str]:
    """Return the definitions that were edited, added or deleted."""
    same = {name for name in old.keys() & new.keys() if old[name].code == new[name].code}
    return sorted((old.keys() | new.keys()) - same)


def _parts_of(statement: ast.stmt) -> Iterator[tuple[str, ast.AST]]:
    match statement:
        case ast.FunctionDef() | ast.AsyncFunctionDef():
            yield statement.name, statement
        case ast.ClassDef():
            yield from _parts_of_class(statement)
        case ast.Import() | ast.ImportFrom():
            for alias in statement.names:
                name = alias.asname or alias.name.partition(".")[0]
                yield name, type(statement)(**vars(statement) | {"names": [alias]})
        case ast.Expr(value=ast.Constant()):
            """The docstring of a module or of a constant changes nothing."""
        case _:
            for name in _assigned_names(statement) or [NAMELESS]:
                yield name, statement


def _parts_of_class(statement: ast.ClassDef) -> Iterator[tuple[str, ast.AST]]:
    rest = []
    for member in statement.body:
        if isinstance(member, Function | ast.ClassDef):
            yield from ((f"{statement.name}.{name}", node) for name, node in _parts_of(member))
        else:
            rest.append(member)
    yield statement.name, ast.ClassDef(**vars(statement) | {"body": rest})


def _assigned_names(statement: ast.stmt) -> list[str]:
    match statement:
        case ast.Assign():
            targets = statement.targets
        case ast.AnnAssign(target=target) | ast.AugAssign(target=target) | ast.TypeAlias(name=target):
            targets = [target]
        case _:
            targets = []
    return [node.id for target in targets for node in ast.walk(target) if isinstance(node, ast.Name)]
