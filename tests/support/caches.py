"""Caches for work that a process of dts does once, but that the tests would repeat with the same result."""

import sys
from functools import cache
from pathlib import Path
from typing import Any

from fakeredis.commands_mixins import scripting_mixin
from fakeredis.commands_mixins.scripting_mixin import ScriptingCommandsMixin
from jinja2 import FileSystemBytecodeCache
from werkzeug.routing import Rule

_compile = Rule.compile
_compiled: dict[object, dict[str, Any]] = {}


def cache_url_rules() -> None:
    """Parse each path once in this process. Parsing is half of the time that it takes to create an API."""
    Rule.compile = _compile_once  # type: ignore[assignment,method-assign]


def _compile_once(rule: Rule) -> None:
    key = type(rule), rule.rule, rule.subdomain, rule.host, rule.merge_slashes, repr(rule.defaults)
    if key not in _compiled:
        before = dict(vars(rule))
        _compile(rule)
        added = {name: value for name, value in vars(rule).items() if name not in before or before[name] is not value}
        _compiled[key] = added | {"arguments": rule.arguments}
    vars(rule).update(_compiled[key])


def cache_templates(folder: Path) -> None:
    """Share the console's compiled templates with the other workers, if the collected tests have loaded it."""
    if console := sys.modules.get("stage5_ops.system.pages.blueprint"):
        console._templates().bytecode_cache = FileSystemBytecodeCache(str(folder))


def cache_lua_scripts() -> None:
    """Compile each script once for all fake servers. fakeredis would compile it for each call."""
    # The oldest fakeredis that dts allows may lack this method.
    if not (runtime_of := getattr(ScriptingCommandsMixin, "_get_server_runtime", None)):
        return

    def caching_runtime_of(socket: Any, server: Any) -> _CachingLua:
        if not hasattr(server, "caching_lua"):
            server.caching_lua = _CachingLua(runtime_of(socket, server))
        return server.caching_lua

    ScriptingCommandsMixin._get_server_runtime = caching_runtime_of


@cache
def _compiler() -> Any:
    return vars(scripting_mixin)["LUA_MODULE"].LuaRuntime(encoding=None)


@cache
def _bytecode(source: str | bytes) -> bytes:
    """Return a compiled script. A fake server loads it in a fifth of the time that it would need for the source."""
    return bytes(_compiler().eval("string.dump")(_compiler().compile(source)))


class _CachingLua:
    def __init__(self, runtime: Any) -> None:
        self._runtime = runtime
        self._compile = cache(lambda source: runtime.compile(_bytecode(source)))

    def __getattr__(self, name: str) -> Any:
        return getattr(self._runtime, name)

    def execute(self, source: str | bytes) -> Any:
        # Lua collects its garbage by itself, and a full collection would go through all cached scripts.
        return None if source == "collectgarbage()" else self._compile(source)()
