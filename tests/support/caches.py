"""Caches for work that a process of dts does once, but that the tests would repeat with the same result."""

import sys
from pathlib import Path
from typing import Any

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
