"""The files and the commands with which uv installs the dependencies of a project."""

import io
import re
import zipfile
from collections.abc import Iterator
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path

from packaging.markers import Marker
from packaging.requirements import Requirement
from packaging.specifiers import SpecifierSet
from packaging.version import Version

import dts_client
from common.process.release import release
from dts_client.project import (
    CLIENT,
    LOCK,
    MALFORMED,
    POETRY_PYLOCK,
    PYLOCK,
    PYPROJECT,
    REQUIREMENTS,
    LocalPackage,
    Project,
    setting,
    without_client,
)
from stage5_ops.agents.dependencies.project_files import NO_CLIENT, PINNED, files_for_uv, lock_options
from stage5_ops.agents.dependencies.steps import UvCall

_FOLDER = "project"
_CLIENT = LocalPackage(CLIENT, release(), {})
OVERRIDES = "overrides.txt"
_BOUNDARY = {"uv.toml": b"", "uv/uv.toml": b"", PYPROJECT: b'[project]\nname = "boundary"\nversion = "0"\n'}
"""uv searches the folders above a project for settings and a workspace. These files end that search."""
_PROBLEM = "uv could not install the project's dependencies"
_SECOND_INDEX = (
    "If a version is missing or a hash differs: uv takes each package that the --extra-index-url has only from there. "
    f"Write `NAME @ URL` for such a package. With Poetry, run {POETRY_PYLOCK}"
)


def build_files(project: Project) -> dict[str, bytes]:
    """Return the content of the build's temporary directory. Raises ValueError."""
    try:
        files = {f"{_FOLDER}/{path}": data for path, data in files_for_uv(project).items()}
        wheels = {_wheel_name(package): _wheel(package, {}) for package in project.packages.values()}
    except (ValueError, *MALFORMED):
        raise ValueError(f"the lock or [project] in a {PYPROJECT} is not valid. `uv lock` shows the mistake") from None
    if "uv.toml" in project.files:
        # uv reads the settings beside the nearest pyproject.toml, which would be that of the boundary.
        files.setdefault(f"{_FOLDER}/{PYPROJECT}", b"[tool.uv.workspace]\n")
    local = "".join(f"{package.name} @ ../{_wheel_name(package)}\n" for package in project.packages.values())
    return {**_BOUNDARY, **files, **wheels, **client_files(), "local.txt": local.encode()}


def client_files() -> dict[str, bytes]:
    """Return the files with which a build gets the agent's client, and no other one."""
    return {_wheel_name(_CLIENT): client_wheel(), OVERRIDES: NO_CLIENT.encode()}


def install_calls(project: Project, venv: Path, tmp: Path) -> Iterator[UvCall]:
    """Yield the calls that fill `venv`. `tmp` has the `build_files`."""
    path_options = (f"--directory={tmp / _FOLDER}", f"--python={venv}/bin/python")
    chosen = (*path_options, "--all-packages", "--no-default-groups")
    names, lock = [package.name for package in project.packages.values()], project.files.get(LOCK, b"")
    if project.source == LOCK:
        # With the agent's index, every lock would count as outdated. Only packages from URLs need the network.
        offline = () if b"source = { url" in lock else ("--offline",)
        advice = f"Run `uv lock`, and check that `files` has the {PYPROJECT} of each local package"
        problem = f"uv could not confirm that {LOCK} matches {PYPROJECT}"
        yield UvCall(
            ("lock", "--check", *offline, *lock_options(project), *path_options), problem, advice, agent_settings=False
        )
    if project.source == REQUIREMENTS:
        # The constraints keep uv from taking a local package's name from an index.
        limits = ("-c", "../local.txt", f"--overrides=../{OVERRIDES}")
        call = UvCall(("pip", "install", *path_options, "-r", REQUIREMENTS, *limits), _PROBLEM)
        has_second_index = any(line.startswith("--extra-index-url") for line in project.requirements)
        yield replace(call, advice=_SECOND_INDEX) if has_second_index else call
    elif project.source == PYLOCK:
        for part in (PYLOCK, PINNED):
            yield UvCall(("pip", "install", *path_options, "--no-deps", "-r", part), _PROBLEM)
    elif set(re.findall(rb'registry = "(.*?)/?"', lock)) == {b"https://pypi.org/simple"}:
        # `uv sync` would use the URLs in the lock, and not the agent's mirror. The hashes are checked either way.
        skipped = [f"--no-emit-package={name}" for name in names]
        yield UvCall(("export", "--quiet", "--frozen", *chosen, *skipped, "-o", f"../{PINNED}"), _PROBLEM)
        yield UvCall(("pip", "install", *path_options, "--no-deps", "-r", f"../{PINNED}"), _PROBLEM)
    else:
        skipped = [f"--no-install-package={name}" for name in names]
        yield UvCall(("sync", *(["--frozen"] if lock else []), *chosen, *skipped), _PROBLEM)
    yield install_own_wheels(venv, tmp, *project.packages.values())


def uv_version_advice(project: Project, printed: str) -> str:
    """Return advice if the project requires another uv, or ''. `printed` is the output of `uv --version`."""
    file, *table = ("uv.toml",) if "uv.toml" in project.files else (PYPROJECT, "tool", "uv")
    with suppress(ValueError, IndexError, *MALFORMED):
        version = printed.split()[1]
        for required in setting(project.table(file), *table, "required-version") if file in project.files else ():
            if version not in SpecifierSet(f"=={required}" if required[0].isdigit() else required):
                lowest = min(version, *re.findall(r"\d+(?:\.\d+)*", required), key=Version)
                return (
                    f"{file} requires uv {required}, but the agent has {version}. "
                    f'Write `required-version = ">={lowest}"`, '
                    "or install that uv on the machine, and restart its agent with the path in DTS_UV"
                )
    return ""


def install_own_wheels(venv: Path, tmp: Path, *packages: LocalPackage) -> UvCall:
    """Return the call that installs the agent's client and these local packages."""
    wheels = [str(tmp / _wheel_name(package)) for package in (_CLIENT, *packages)]
    arguments = ("pip", "install", "--quiet", f"--python={venv}/bin/python", "--no-deps", *wheels)
    return UvCall(arguments, "uv could not install dts-client and the local packages", agent_settings=False)


@cache
def client_wheel() -> bytes:
    """Return the agent's `dts_client`. It has its own folder, because the package of all of dts has these files too."""
    folder = Path(dts_client.__file__).parent
    modules = sorted([*folder.glob("*.py"), *folder.glob("testing/*.py")])
    files = {f"_dts/dts_client/{module.relative_to(folder)}": module.read_text("utf-8") for module in modules}
    return _wheel(_CLIENT, {**files, "_dts.pth": "_dts\n"})


def _wheel_name(package: LocalPackage) -> str:
    return f"{package.name.replace('-', '_')}-{Version(package.version)}-py3-none-any.whl"


def _wheel(package: LocalPackage, code: dict[str, str]) -> bytes:
    """Return a wheel with the package's version, dependencies and entry points."""
    table = package.metadata
    lines = ["Metadata-Version: 2.2", f"Name: {package.name}", f"Version: {Version(package.version)}"]
    lines += [f"Requires-Dist: {text}" for listed in table.get("dependencies", ()) for text in without_client(listed)]
    for extra, texts in table.get("optional-dependencies", {}).items():
        lines.append(f"Provides-Extra: {extra}")
        for needed in map(Requirement, texts):
            needed.marker = Marker(f"extra == {extra!r}" + (f" and ({needed.marker})" if needed.marker else ""))
            lines.append(f"Requires-Dist: {needed}")
    entry_points = ""
    for group, entries in {"console_scripts": table.get("scripts", {}), **table.get("entry-points", {})}.items():
        entry_points += f"[{group}]\n" + "".join(f"{name} = {target}\n" for name, target in entries.items())
    info = _wheel_name(package).replace("-py3-none-any.whl", ".dist-info")
    files = {
        **code,
        f"{info}/METADATA": "\n".join(lines) + "\n",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/entry_points.txt": entry_points,
    }
    files[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in (*files, f"{info}/RECORD"))
    with zipfile.ZipFile(packed := io.BytesIO(), "w") as wheel:
        for path, text in files.items():
            wheel.writestr(zipfile.ZipInfo(path), text)
    return packed.getvalue()
