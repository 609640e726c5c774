"""Rewrites the pyproject.toml and the lock of a project for uv.

They lose `dts-client`, because the agent has the client, and a stranger can own that name on an index.
"""

import json
import re
from collections.abc import Iterator
from datetime import date, time
from pathlib import PurePath
from typing import Any

from dts_client.project import CLIENT, LOCK, PYLOCK, PYPROJECT, Project, package_name, setting, without_client

_NEVER, _ALWAYS = "python_version < '0'", "python_version >= '0'"
NO_CLIENT = f"{CLIENT}; {_NEVER}"
"""With this override, uv also skips the client where another package depends on it."""
PINNED = "locked.txt"
"""The locked packages of PyPI, which come from the agent's index."""


def files_for_uv(project: Project) -> dict[str, bytes]:
    """Return the files that describe the project's dependencies, by relative path."""
    tables = {path: project.table(path) for path in project.files if PurePath(path).name in (PYPROJECT, LOCK, PYLOCK)}
    locked = [package for package in setting(tables, LOCK, "package") if package["name"] == CLIENT]
    client: dict[str, Any] | None = next(iter(locked), {}) if project.source == LOCK else None
    tables, files = _drop_client(tables, client), dict(project.files)
    for metadata in setting(list(tables.values()), "project") if project.source != LOCK else ():
        if "version" in metadata.get("dynamic", ()):
            # uv would need the code to compute the version.
            metadata.update(version="0", dynamic=[])
    if project.source == PYPROJECT:
        uv = tables[PYPROJECT].setdefault("tool", {}).setdefault("uv", {})
        uv.setdefault("override-dependencies", []).append(NO_CLIENT)
    elif project.source == PYLOCK:
        tables[PYLOCK]["packages"], files[PINNED] = _split_pylock(tables[PYLOCK])
    elif "." in project.packages and setting(tables, LOCK, "manifest", "members") == [project.packages["."].name]:
        # The client was the only other member of the workspace, and uv does not list a root that is alone.
        del tables[LOCK]["manifest"]["members"]
    return files | {path: "\n".join(_pairs(table)).encode() for path, table in tables.items()}


def lock_options(project: Project) -> Iterator[str]:
    """Yield the options that uv.lock was made with. They may come from settings that only its author has."""
    options = dict(project.table(LOCK).get("options", {}))
    if span := options.pop("exclude-newer-span", None):
        options["exclude-newer"] = span
    for name in ("resolution-mode", "prerelease-mode", "fork-strategy", "exclude-newer"):
        if name in options:
            yield f"--{name.removesuffix('-mode')}={options[name]}"
    for name in ("exclude-newer-package", "prerelease-package"):
        for package, value in options.get(name, {}).items():
            yield f"--{name}={package}={value['span'] if isinstance(value, dict) else value or 'false'}"


def _drop_client(value: Any, locked: dict[str, Any] | None) -> Any:
    """Return a copy that has only the packages of the client's extras. `locked` is its entry if there is a uv.lock."""
    if isinstance(value, dict):
        return {key: _drop_client(item, locked) for key, item in value.items() if package_name(key) != CLIENT}
    if not isinstance(value, list):
        return value
    kept = []
    for item in value:
        if isinstance(item, str) and package_name(item) == CLIENT:
            kept += without_client(item) if locked is None else []
        elif isinstance(item, dict) and item.get("name") == CLIENT:
            for extra in item.get("extra", ()):
                kept += [needed for needed in setting(locked, "optional-dependencies", extra) if needed not in value]
        else:
            kept.append(_drop_client(item, locked))
    return kept


def _split_pylock(lock: dict[str, Any]) -> tuple[list[Any], bytes]:
    """Return the entries that uv installs from their own URLs, and the packages of PyPI as requirements."""

    def decide(condition: re.Match[str]) -> str:
        chosen = condition[3] != "extras" and condition[1] in lock.get("default-groups", ())
        return _ALWAYS if chosen != bool(condition[2]) else _NEVER

    others, lines = [], []
    for package in lock.get("packages", ()):
        marker = package.get("marker", _ALWAYS)
        marker = re.sub(r"""["']([\w.-]+)["']\s*(not\s+)?in\s+(extras|dependency_groups)""", decide, marker)
        archives = [*setting(package, "wheels"), *setting(package, "sdist")]
        on_pypi = {archive.get("url", "").startswith("https://files.pythonhosted.org/") for archive in archives}
        if on_pypi == {True} and "version" in package:
            hashes = [f"--hash={kind}:{value}" for archive in archives for kind, value in archive["hashes"].items()]
            lines.append(f"{package['name']}=={package['version']} ; {marker} {' '.join(hashes)}\n")
        elif "directory" not in package:
            others.append({**package, "marker": marker})
    return others, "".join(lines).encode()


def _pairs(table: dict[str, Any]) -> list[str]:
    return [f"{_toml(key)} = {_toml(value)}" for key, value in table.items()]


def _toml(value: Any) -> str:
    if isinstance(value, dict):
        return f"{{{', '.join(_pairs(value))}}}"
    if isinstance(value, list):
        return "[" + ",\n".join(map(_toml, value)) + "]"
    return str(value) if isinstance(value, date | time | float) else json.dumps(value, ensure_ascii=False)
