"""Compares a requirements.txt or pylock.toml with the locks, bounds and sources of its project."""

import json
import re
from collections.abc import Iterator
from contextlib import suppress
from typing import Any

from dts_client.project import (
    CLIENT,
    EXPORTS,
    LOCK,
    MALFORMED,
    PYLOCK,
    PYPROJECT,
    REQUIREMENTS,
    Project,
    export_advice,
    package_name,
    setting,
)

Versions = dict[str, list[str]]
"""By package. Markers can choose between several versions."""
_UNREADABLE = (OSError, ValueError, *MALFORMED)
"""Tasks don't need the files that an export is compared with, so these errors are ignored."""
_PYPI = re.compile(r"//pypi\.(python\.)?org/")


def export_warnings(project: Project, installed: Versions | None = None, indexes: str = "") -> Iterator[str]:
    """Yield a message for each difference. An agent passes what it has installed, and the URLs of its own indexes."""
    if project.source not in (REQUIREMENTS, PYLOCK):
        return
    with suppress(*_UNREADABLE):
        yield from _lost_sources(project, indexes)
    with suppress(*_UNREADABLE):
        yield from _broken_bounds(project, installed or _pins(project))
    for lock in locks_of(project):
        with suppress(*_UNREADABLE):
            if lock != project.source and (names := _differences(project, lock, installed)):
                advice = (
                    export_advice(project, lock) if lock in EXPORTS else "To use that lock, name it in `files` instead"
                )
                yield f"tasks get {names[0]} from {project.source}, which does not pin the version in {lock}. {advice}"


def locks_of(project: Project) -> list[str]:
    """Return the locks in the project's folder, whether or not they are in its `files`."""
    return [lock for lock in (LOCK, PYLOCK, *EXPORTS) if (project.root / lock).is_file()]


def bounds_of(requirement: str) -> set[tuple[str, str]]:
    """Return the operators and release numbers of a requirement, without the zeros that don't count."""
    bounds = re.findall(r"([<>=!~]+)\s*v?(\d+(?:\.\d+)*)", requirement.partition(";")[0].partition("--hash")[0])
    return {(operator, re.sub(r"(\.0+)+$|\b0+(?=\d)", "", release)) for operator, release in bounds}


def locked_versions(project: Project, lock: str) -> Versions:
    """Return the versions in a lock; '' for a package that has none."""
    versions: Versions = {}
    for package in _entries(project, lock):
        versions.setdefault(package_name(package["name"]), []).append(package.get("version", "").lstrip("="))
    return versions


def _entries(project: Project, lock: str) -> list[dict[str, Any]]:
    if lock == "Pipfile.lock":
        entries = json.loads((project.root / lock).read_bytes())["default"]
        return [{**entry, "name": name} for name, entry in entries.items()]
    return setting(project.table(lock), "packages" if lock == PYLOCK else "package")


def _pins(project: Project) -> Versions:
    """Return the packages that uv is asked for. The list is empty for one that is not pinned, and [''] for a URL."""
    if project.source == PYLOCK:
        return locked_versions(project, PYLOCK)
    tables = [project.table(path) for path in project.files if path.endswith(PYPROJECT)]
    needed = [line for line in setting(tables, "project", "dependencies") if ";" not in line]
    pins: Versions = {package.name: [""] for package in project.packages.values()}
    for line in (*project.requirements, *needed):
        text = line.partition(";")[0].partition("--hash")[0]
        if file := re.search(r"(?<![\w.])([\w.]+)-\d[^/]*\.(?:whl|gz|zip)\b|#egg=([\w.-]+)", text):
            pins[package_name(file[1] or file[2])] = [""]
        if name := package_name(text):
            pins.setdefault(name, []).extend([""] if "@" in text else re.findall(r"===?\s*([\w.*+!-]+)", text))
    return pins


def _differences(project: Project, lock: str, installed: Versions | None) -> list[str]:
    """Return the locked packages of which tasks can get another version."""
    locked, got = locked_versions(project, lock), installed or _pins(project)
    if not installed and project.source == REQUIREMENTS:
        pinned = [entry for entry in _entries(project, lock) if entry.get("version") in got.get(entry["name"], ())]
        got = {**{name: [] for entry in pinned for name in _needs(entry)}, **got}
    own = {CLIENT, *(package.name for package in project.packages.values())}
    names = [name for name in sorted(got.keys() & locked.keys() - own) if all((*got[name], *locked[name]))]
    return [name for name in names if not _releases(got[name]) & _releases(locked[name])]


def _releases(versions: list[str]) -> set[tuple[str, str]]:
    return bounds_of(",".join(f"=={version}" for version in versions))


def _needs(entry: dict[str, Any]) -> list[str]:
    """Return the packages that an entry of a lock needs on every machine. Exports often leave out the installers."""
    # PDM has a separate entry for a package with extras.
    if isinstance(entry.get("extras"), list):
        return []
    listed = entry.get("dependencies", [])
    if isinstance(listed, dict):
        texts = [name for name, versions in listed.items() if isinstance(versions, str)]
    else:
        texts = [item if isinstance(item, str) else "" if "marker" in item else item["name"] for item in listed]
    return [name for text in texts if ";" not in text and (name := package_name(text)) not in ("pip", "setuptools")]


def _broken_bounds(project: Project, got: Versions) -> Iterator[str]:
    tools = _optional(project, PYPROJECT).get("tool", {})
    overrides = setting([tools.get("uv"), _optional(project, "uv.toml")], "override-dependencies")
    overrides += [name for table in setting(tools, "pdm", "resolution", "overrides") for name in table]
    exempt = {CLIENT, *map(package_name, overrides), *(package.name for package in project.packages.values())}
    for needed in setting([package.metadata for package in project.packages.values()], "dependencies"):
        if (name := package_name(needed)) in exempt or re.search("[;@]", needed):
            continue
        advice = f"Lock the project again, and update {project.source}"
        if project.source == PYLOCK and name not in got:
            yield f"tasks don't get {name}, which {PYPROJECT} asks for. {advice}"
        elif got.get(name) and all(_excludes(needed, version) for version in got[name]):
            yield f"tasks get {name} {got[name][0]}, but {PYPROJECT} asks for `{needed}`. {advice}"


def _excludes(requirement: str, version: str) -> bool:
    """The client has no `packaging`, so only versions and bounds that consist of numbers are compared."""
    if not (release := re.fullmatch(r"(\d+(?:\.\d+)*)(\+.*)?", version)):
        return False
    for operator, bound, star in re.findall(r"([<>=!~]=|[<>])\s*(\d+(?:\.\d+)*)(\.\*)?\s*(?:[,)]|$)", requirement):
        dots = bound.count(".")
        got, limit = ([*map(int, text.split(".")), *[0] * 8][: dots + 1 if star else 8] for text in (release[1], bound))
        relation = "<" if got < limit else ">" if got > limit else "="
        if relation not in {"!=": "<>", "~=": ">="}.get(operator, operator):
            return True
        if operator == "~=" and got[:dots] != limit[:dots]:
            return True
    return False


def _lost_sources(project: Project, indexes: str) -> Iterator[str]:
    """With hashes, a stranger's package of the same name would fail the task."""
    if project.source != REQUIREMENTS or any("--hash" in line for line in project.requirements):
        return
    options = [line for line in project.requirements if re.match(r"-[if]|--\S*(index|find-links)", line)]
    names = {name for name, versions in _pins(project).items() if all(versions)} - {CLIENT}
    if not names or not all(map(_PYPI.search, options)):
        return
    known = f"{indexes} {project.files.get('uv.toml', b'')!r}"
    for place, urls in _sources(project, names).items():
        if any(not _PYPI.search(url) and re.sub(r".*@|^\w+://|/$", "", url) not in known for url in urls):
            advice = "Add a line `--extra-index-url URL` for an index, or write `NAME @ URL` for a single package"
            yield f"{REQUIREMENTS} lacks the sources in {place}, so their packages can come from PyPI. {advice}"


def _sources(project: Project, names: set[str]) -> dict[str, list[str]]:
    """Return the URLs and paths from which each tool would take these packages."""

    def used(indexes: list[Any], packages: Any) -> list[str]:
        bound = [source for name, source in packages.items() if package_name(name) in names]
        chosen = [*setting(bound, "index"), *setting(bound, "source")]
        general = [index for index in indexes if not index.get("explicit") and index.get("priority") != "explicit"]
        sources = [general, bound, [index for index in indexes if index.get("name") in chosen]]
        return [url for key in ("url", "git", "path") for url in setting(sources, key)]

    def of_uv(table: dict[str, Any]) -> list[str]:
        urls = [url for key in ("index-url", "extra-index-url") for url in setting([table, table.get("pip")], key)]
        return urls + used(setting(table, "index"), table.get("sources", {}))

    tools, pipfile = _optional(project, PYPROJECT).get("tool", {}), _optional(project, "Pipfile")
    of_pipenv = [{**index, "explicit": number > 0} for number, index in enumerate(setting(pipfile, "source"))]
    return {
        # With `-e .`, uv gets pyproject.toml and reads these settings.
        "[tool.uv]": [] if PYPROJECT in project.files else of_uv(tools.get("uv", {})),
        "uv.toml": of_uv(_optional(project, "uv.toml")),
        "[tool.poetry]": used(setting(tools, "poetry", "source"), tools.get("poetry", {}).get("dependencies", {})),
        "[tool.pdm]": used(setting(tools, "pdm", "source"), {}),
        "Pipfile": used(of_pipenv, pipfile.get("packages", {})),
    }


def _optional(project: Project, path: str) -> dict[str, Any]:
    return project.table(path) if (project.root / path).is_file() else {}
