"""The files and the commands with which uv installs the dependencies of a project. Internal."""

import io
import re
import zipfile
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from packaging.markers import Marker
from packaging.requirements import Requirement

import dts_client
from stage5_ops.agents.dependencies.project import LOCK, PYPROJECT, REQUIREMENTS, LocalPackage, Project
from stage5_ops.agents.dependencies.steps import UvCall

_FOLDER = "project"
_CLIENT = LocalPackage("dts-client-fallback", "0", {})
_BOUNDARY = {"uv.toml": b"", "uv/uv.toml": b"", PYPROJECT: b'[project]\nname = "boundary"\nversion = "0"\n'}
"""uv searches the folders above a project for settings and a workspace. These files end that search."""
_PROBLEM = "uv could not install the project's dependencies"


def build_files(project: Project) -> dict[str, bytes]:
    """Return the content of the build's temporary directory. Raises ValueError."""
    files = {f"{_FOLDER}/{path}": data for path, data in project.files.items()}
    try:
        wheels = {package.wheel: _wheel(package, {}) for package in project.packages.values()}
    except (AttributeError, TypeError, ValueError):
        raise ValueError(f"[project] in a {PYPROJECT} is not valid. `uv lock` shows the mistake") from None
    overrides = "".join(f"{package.name} @ ../{package.wheel}\n" for package in project.packages.values())
    return {**_BOUNDARY, **files, **wheels, _CLIENT.wheel: client_wheel(), "local.txt": overrides.encode()}


def install_calls(project: Project, venv: Path, tmp: Path) -> Iterator[UvCall]:
    """Yield the calls that fill `venv`. `tmp` has the `build_files`."""
    place = (f"--directory={tmp / _FOLDER}", f"--python={venv}/bin/python")
    chosen = (*place, "--all-packages", "--no-default-groups")
    names, lock = [package.name for package in project.packages.values()], project.files.get(LOCK, b"")
    if project.source == LOCK:
        # With the agent's index, every lock would count as outdated. Only packages from URLs need the network.
        offline = () if b"source = { url" in lock else ("--offline",)
        advice = f"Run `uv lock`, and check that `files` has the {PYPROJECT} of each local package"
        problem = f"uv could not confirm that {LOCK} matches {PYPROJECT}"
        yield UvCall(("lock", "--check", *offline, *place), problem, advice, agent_settings=False)
    if project.source == REQUIREMENTS:
        # The constraints keep uv from taking a local package's name from an index.
        yield UvCall(("pip", "install", *place, "-r", REQUIREMENTS, "-c", "../local.txt"), _PROBLEM)
    elif set(re.findall(rb'registry = "(.*?)/?"', lock)) == {b"https://pypi.org/simple"}:
        # `uv sync` would use the URLs in the lock, and not the agent's mirror. The hashes are checked either way.
        skipped = [f"--no-emit-package={name}" for name in names]
        yield UvCall(("export", "--quiet", "--frozen", *chosen, *skipped, "-o", "../locked.txt"), _PROBLEM)
        yield UvCall(("pip", "install", *place, "--no-deps", "-r", "../locked.txt"), _PROBLEM)
    else:
        skipped = [f"--no-install-package={name}" for name in names]
        yield UvCall(("sync", *(["--frozen"] if lock else []), *chosen, *skipped), _PROBLEM)
    wheels = [str(tmp / package.wheel) for package in (_CLIENT, *project.packages.values())]
    yield UvCall(("pip", "install", place[1], "--no-deps", *wheels), _PROBLEM, agent_settings=False)


@cache
def client_wheel() -> bytes:
    """Return the agent's `dts_client`, for modules that use its decorator. A project's own version comes first."""
    modules = sorted(Path(dts_client.__file__).parent.glob("*.py"))
    files = {f"_dts/dts_client/{module.name}": module.read_text("utf-8") for module in modules}
    return _wheel(_CLIENT, {**files, "_dts.pth": "_dts\n"})


def _wheel(package: LocalPackage, code: dict[str, str]) -> bytes:
    """Return a wheel with the package's version, dependencies and entry points."""
    table = package.metadata
    lines = ["Metadata-Version: 2.2", f"Name: {package.name}", f"Version: {package.version}"]
    lines += [f"Requires-Dist: {text}" for text in table.get("dependencies", ())]
    for extra, texts in table.get("optional-dependencies", {}).items():
        lines.append(f"Provides-Extra: {extra}")
        for needed in map(Requirement, texts):
            needed.marker = Marker(f"extra == {extra!r}" + (f" and ({needed.marker})" if needed.marker else ""))
            lines.append(f"Requires-Dist: {needed}")
    entry_points = ""
    for group, entries in {"console_scripts": table.get("scripts", {}), **table.get("entry-points", {})}.items():
        entry_points += f"[{group}]\n" + "".join(f"{name} = {target}\n" for name, target in entries.items())
    info = package.wheel.replace("-py3-none-any.whl", ".dist-info")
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
