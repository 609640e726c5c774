"""Finds the names that excerpts use without defining them. A reader needs an explanation of each."""

import ast
import builtins
import re
import sys
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from dts_tools.learning_path.source import Excerpt, read_source

LUA_KEYWORDS = "and break do else elseif end false for function if in local nil not or return then true while"
LUA_BUILTINS = "ARGV KEYS ipairs pairs redis require string tonumber unpack"
LUA_WORDS = frozenset(f"{LUA_KEYWORDS} {LUA_BUILTINS}".split())
LUA_COMMENT_OR_STRING = re.compile(r"--.*|'[^']*'")
LUA_NAME = re.compile(r"(?<![\w.:])[A-Za-z_]\w*")
LUA_TABLE_KEY = re.compile(r"(?<=[{,])\s*\w+ = (?=[^{}]*})")
LUA_DEFINITION = re.compile(r"(?:local )?function (.*)|local ([\w, ]+)|for ([\w, ]+?) (?:=|in) ")


@dataclass(frozen=True, slots=True)
class _Names:
    used: Sequence[str] = ()
    defined: frozenset[str] = frozenset()


def undefined_names(excerpts: Sequence[Excerpt]) -> list[str]:
    """Return the names that these excerpts use and don't define, in reading order.

    Attributes of `self` count as names. Those of the language and of its standard library are left out.
    """
    found = [_names_in(excerpt) for excerpt in excerpts]
    defined = {name for names in found for name in names.defined}
    undefined = [name for names in found for name in names.used if name not in defined]
    return list(dict.fromkeys(name.removeprefix("self.") for name in undefined))


def _names_in(excerpt: Excerpt) -> _Names:
    if excerpt.file.endswith(".py"):
        return _python_names(excerpt)
    if excerpt.file.endswith(".lua"):
        return _lua_names(excerpt.code)
    return _Names()


def _lua_names(code: str) -> _Names:
    code = LUA_COMMENT_OR_STRING.sub("", code)
    definitions = " ".join(" ".join(groups) for groups in LUA_DEFINITION.findall(code))
    return _Names(LUA_NAME.findall(LUA_TABLE_KEY.sub(" ", code)), LUA_WORDS.union(LUA_NAME.findall(definitions)))


def _python_names(excerpt: Excerpt) -> _Names:
    # A few lines may not be valid Python by themselves, so the whole file is parsed.
    module = ast.parse(read_source(excerpt.file))
    nodes = [node for node in ast.walk(module) if excerpt.first <= getattr(node, "lineno", 0) <= excerpt.last]
    nodes.sort(key=lambda node: (getattr(node, "lineno", 0), getattr(node, "col_offset", 0)))
    defined = {"self", *dir(builtins), *_standard_imports(module)}
    defined |= {name for node in nodes for name in _defined_by(node)}
    return _Names([name for node in nodes for name in _used_by(node)], frozenset(defined))


def _used_by(node: ast.AST) -> Iterator[str]:
    match node:
        case ast.Name(id=name, ctx=ast.Load()):
            yield name
        case ast.Attribute(value=ast.Name(id="self"), attr=name):
            yield f"self.{name}"
        case ast.FunctionDef(returns=ast.Constant(str(quoted))) | ast.arg(annotation=ast.Constant(str(quoted))):
            yield from re.findall(r"\w+", quoted)


def _defined_by(node: ast.AST) -> Iterator[str]:
    match node:
        case ast.Name(id=name, ctx=ast.Store()) | ast.arg(arg=name):
            yield name
        case ast.ClassDef(name=name) | ast.ExceptHandler(name=str(name)):
            yield name
        case ast.FunctionDef(name=name):
            yield from (name, f"self.{name}")


def _standard_imports(module: ast.Module) -> Iterator[str]:
    for node in module.body:
        if isinstance(node, ast.Import):
            yield from (alias.name for alias in node.names if alias.name in sys.stdlib_module_names)
        elif isinstance(node, ast.ImportFrom) and str(node.module).partition(".")[0] in sys.stdlib_module_names:
            yield from (alias.name for alias in node.names)
