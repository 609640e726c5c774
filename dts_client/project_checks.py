"""Finds the reasons why a project's tasks would get other packages than its developers have."""

import json
import re
from collections.abc import Iterator, Sequence
from contextlib import suppress
from functools import lru_cache

from dts_client.bundle_files import Selected
from dts_client.bundle_format import InvalidBundle
from dts_client.project import (
    CLIENT,
    EXPORTS,
    LOCK,
    MALFORMED,
    PYLOCK,
    PYPROJECT,
    REQUIREMENTS,
    SCHEDULER,
    Project,
    export_advice,
    package_name,
    setting,
)
from dts_client.project_exports import bounds_of, export_warnings, locked_versions, locks_of

_REQUIREMENT = re.compile(r"[\w.-]+\s*(\[.*\])?[\s(]*((===?|[!~]=|[<>]=?)\s*\w[\w.*+!-]*\s*(,\s*|(?=\)|$)))*\)?")


@lru_cache(maxsize=8)
def check_project(files: Selected) -> list[str]:
    """Return the warnings for a new bundle of tasks with `dependencies: project`. Raises InvalidBundle."""
    try:
        project = Project(files.root, [entry.path for entry in files.entries])
        for check in (unused_settings, _changed_local_packages, _outdated_lock, _absolute_paths, _invalid_lines):
            if fault := next(check(project), None):
                raise InvalidBundle(fault)
        return [*_other_pins(project), *export_warnings(project)]
    except (ValueError, OSError) as error:
        raise InvalidBundle(str(error)) from None
    except MALFORMED:
        raise InvalidBundle(f"the lock or a {PYPROJECT} is not valid. Lock the project again") from None


def scheduler_from_index(requirements: Sequence[str]) -> Iterator[str]:
    """Yield a message if uv would ask an index for the package of all of dts."""
    located = any(re.search(r"(?i)dts[-_.]scheduler([^;]*@|-\d)|^--no-index", line) for line in requirements)
    if SCHEDULER in map(package_name, requirements) and not located:
        yield (
            f"{SCHEDULER} comes from an index, where a stranger can own that name. "
            f"List {CLIENT} instead, or give the path or URL of a wheel"
        )


def _unbound_scheduler(project: Project) -> Iterator[str]:
    tables = [project.table(path) for path in project.files if path.endswith(PYPROJECT)]
    bound = [package_name(name) for sources in setting(tables, "tool", "uv", "sources") for name in sources]
    if SCHEDULER not in (*bound, *(package.name for package in project.packages.values())):
        yield from scheduler_from_index([*project.requirements, *map(str, setting(tables, "project", "dependencies"))])


def unused_settings(project: Project) -> Iterator[str]:
    """Yield a message for each lock or source of packages that uv would not use, or lacks. Raises OSError."""
    if project.source in (REQUIREMENTS, PYPROJECT):
        yield from _unbound_scheduler(project)
    if project.source != PYPROJECT:
        return
    for lock in locks_of(project):
        why = f"dts can't install from {lock}" if lock in EXPORTS else f"{lock} is not in `files`"
        advice = export_advice(project, lock) if lock in EXPORTS else "Add it to `files`"
        yield f"{why}, so tasks get other versions than the locked ones. {advice}"
    for tool in _tools_with_sources(project):
        advice = export_advice(project, f"{tool}.lock")
        yield f"uv ignores the sources in [tool.{tool}], and takes packages of the same names from PyPI. {advice}"
    settings = project.root / "uv.toml"
    if settings.is_file() and not project.has("uv.toml") and re.search(rb"index|find-links", settings.read_bytes()):
        yield "uv.toml names an index, but is not in `files`, so its packages come from PyPI. Add it to `files`"


def _tools_with_sources(project: Project) -> Iterator[str]:
    for folder in project.packages:
        tools = project.table(f"{folder}/{PYPROJECT}").get("tool", {})
        for tool in ("poetry", "pdm"):
            sources = [setting(tools, tool, "source"), setting(tools, tool, "dependencies")]
            places = re.findall(r'"(?:url|git|path)": "(.*?)/?"', json.dumps(sources, default=str))
            known = f"{tools.get('uv')} https://pypi.org/simple"
            if any(place not in known and not re.search("dts[-_]client", place) for place in places):
                yield tool


def _outdated_lock(project: Project) -> Iterator[str]:
    """Find the usual differences from pyproject.toml. Only uv on the agent can find all of them."""
    if project.source not in (LOCK, PYLOCK):
        return
    versions = locked_versions(project, project.source)
    advice = "Run `uv lock`" if project.source == LOCK else "Make it again"
    for package in project.packages.values():
        for needed in package.metadata.get("dependencies", ()):
            name = package_name(needed)
            # Markers, and the overrides of uv, can keep a dependency out of a correct lock.
            optional = ";" in needed or name in str(project.table(project.source).get("manifest"))
            if name not in {*versions, CLIENT} and not optional:
                yield f"{project.source} lacks {name}, which {package.name} needs. {advice}"


def _changed_local_packages(project: Project) -> Iterator[str]:
    for locked in project.table(LOCK).get("package", ()) if project.source == LOCK else ():
        folder = next(filter(None, map(locked["source"].get, ("editable", "directory", "virtual"))), None)
        if not folder or folder.startswith("/") or locked["name"] == CLIENT:
            continue
        if not project.has(f"{folder}/{PYPROJECT}"):
            yield f"{LOCK} needs {folder}/{PYPROJECT}. Add its package to `files`, or run `uv lock`"
            continue
        recorded = setting(locked, "metadata", "requires-dist")
        # uv records no versions for a path or a URL.
        located = {entry["name"] for entry in recorded if {*entry} - {"name", "extras", "marker", "specifier", "index"}}
        recorded = [entry for entry in recorded if entry["name"] not in located]
        for needed in setting(project.table(f"{folder}/{PYPROJECT}"), "project", "dependencies"):
            name = package_name(needed)
            specifiers = [entry.get("specifier", "") for entry in recorded if entry["name"] == name != CLIENT]
            if specifiers and ";" not in needed and bounds_of(needed) not in map(bounds_of, specifiers):
                yield f"{LOCK} was made for other versions of {name} than {PYPROJECT} asks for. Run `uv lock`"


def _absolute_paths(project: Project) -> Iterator[str]:
    """Poetry exports path dependencies like this."""
    if any(f"{project.root.as_uri()}/" in line for line in project.requirements):
        yield f"{REQUIREMENTS} has a path that agents don't have. Replace `{project.root.as_uri()}/` by `./` in it"


def _invalid_lines(project: Project) -> Iterator[str]:
    for line in project.requirements:
        text = re.split(r";|\s-", line)[0].strip(" \t\\")
        if (name := package_name(text)) and not re.search(r"[@/$]", text) and not _REQUIREMENT.fullmatch(text):
            yield f"{REQUIREMENTS} has an invalid line for {name}. Write it like `{name}==1.2` or `{name}>=1.2,<2`"


def _other_pins(project: Project) -> Iterator[str]:
    if project.source == PYPROJECT:
        for pattern in (REQUIREMENTS, "requirements.lock", "pylock.*.toml", "pixi.lock", "conda-lock.yml"):
            for path in sorted(project.root.glob(pattern)):
                yield f"tasks don't get the versions in {path.name}. Send them as {REQUIREMENTS} or {PYLOCK} in `files`"
        for above in project.root.parents:
            with suppress(OSError):
                if f'"{project.root.relative_to(above).as_posix()}" }}'.encode() in (above / LOCK).read_bytes():
                    yield f"tasks don't get the versions in {above / LOCK}. Make its folder the `root` of `files`"
