"""Chooses the files of the wheel and the sdist, so that no secret from a checkout is packed.

In a checkout, these are the files that git tracks. Without git (an sdist, an archive, the build of the image), they are
those that Dockerfile.dockerignore allows.

Wheels, also editable ones, get stubs for the old names of modules, because type checkers don't run common/moved.
"""

import ast
import re
import runpy
import subprocess
from collections.abc import Iterator
from fnmatch import fnmatchcase
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from hatchling.builders.hooks.plugin.interface import BuildHookInterface

ALLOWED = "stage5_ops/deploy/Dockerfile.dockerignore"
TEMPLATES = ("stage5_ops/deploy/*", "stage5_ops/monitoring/*.yml", "stage5_ops/monitoring/*.yaml")
"""Files into which operators may have written secrets. They are packed as they were at the last `git add`."""
CLIENT_ONLY = {"dts_client/pyproject.toml", "dts_client/README.md"}
MANUAL = re.compile(r"docs/(reference/)?(?!dts_client)[^/]+\.md|README\.zh-CN\.md|CHANGELOG\.md")
"""The pages of `dts docs`. They are packed into dts_tools/manual."""
FORMER_TOOLS = {"bench", "cli", "doctor", "lab", "learn", "pages"}
"""Old packages of `common` that get no stubs. They are in dts_tools, which has no py.typed."""


class TrackedFiles(BuildHookInterface):
    """Adds the files of the `packages` that pyproject.toml names, the manual, and the stubs."""

    def initialize(self, version: str, build_data: dict[str, Any]) -> None:
        self._temporary = TemporaryDirectory()
        root = Path(self.root)
        if version == "editable":
            build_data["force_include_editable"] = self._stubs(root, allowed_files(root))
            return
        tracked = tracked_files(root)
        names = tracked or allowed_files(root)
        if self.target_name == "wheel":
            build_data["force_include"].update(self._stubs(root, names))
        for name in sorted(names - CLIENT_ONLY):
            source = root / name
            target = f"dts_tools/manual/{source.name}" if MANUAL.fullmatch(name) else name
            if target.partition("/")[0] not in self.config["packages"] or not source.is_file():
                continue
            if tracked and any(fnmatchcase(name, pattern) for pattern in TEMPLATES):
                source = self._unedited(root, name)
            build_data["force_include"][str(source)] = target

    def finalize(self, version: str, build_data: dict[str, Any], artifact_path: str) -> None:
        self._temporary.cleanup()

    def _stubs(self, root: Path, names: set[str]) -> dict[str, str]:
        """Write a partial stub package (PEP 561) for these source files. Returns its folder and its packed name."""
        folder = Path(self._temporary.name, "common-stubs")
        for name, text in [("py.typed", "partial\n"), *stubs(root, names)]:
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            (folder / name).write_text(text, encoding="utf-8")
        return {str(folder): folder.name}

    def _unedited(self, root: Path, name: str) -> Path:
        """Return a file with the content that git has for this name."""
        content = git(root, "cat-file", "--filters", f":./{name}")
        if content == (root / name).read_bytes():
            return root / name
        self.app.display_warning(f"{name} is packed without your changes; to include them, run: git add {name}")
        original = Path(self._temporary.name, name)
        original.parent.mkdir(parents=True, exist_ok=True)
        original.write_bytes(content)
        return original


def stubs(root: Path, names: set[str]) -> Iterator[tuple[str, str]]:
    """Yield the path and the text of a stub for each old module of `common`. The stages have no py.typed."""
    moved = runpy.run_path(str(root / "common/moved/modules.py"))["MOVED"]
    renamed = runpy.run_path(str(root / "common/moved/names.py"))["RENAMED"]
    sources = {
        name.removesuffix(".py").removesuffix("/__init__").replace("/", "."): root / name
        for name in names
        if name.endswith(".py") and (root / name).is_file()
    }
    current = {name: name for name in sources} | moved
    modules = {}
    # A package takes its modules with it, and they may have moved again. A module's own entry sorts later, and wins.
    for old, new in sorted(moved.items()):
        if old.startswith("common.") and old.split(".")[1] not in FORMER_TOOLS:
            modules |= {
                old + name.removeprefix(new): current[name] for name in current if f"{name}.".startswith(f"{new}.")
            }
    for old, new in modules.items():
        exports = {name: name for name in public_names(sources[new])} | renamed.get(new, {})
        lines = []
        for name, target in exports.items():
            place, _, new_name = target.rpartition(":")
            lines.append(f"from {place or new} import {new_name} as {name}\n")
        ending = "/__init__.pyi" if sources[new].stem == "__init__" else ".pyi"
        yield "/".join(old.split(".")[1:]) + ending, f"{''.join(lines)}\n__all__ = {list(exports)}\n"


def public_names(source: Path) -> list[str]:
    """Return the public names that a module defines, or imports from dts."""
    names = []
    for node in ast.parse(source.read_bytes()).body:
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef | ast.ClassDef):
            names.append(node.name)
        elif isinstance(node, ast.Assign | ast.AnnAssign):
            targets = node.targets if isinstance(node, ast.Assign) else [node.target]
            names += [part.id for target in targets for part in ast.walk(target) if isinstance(part, ast.Name)]
        elif isinstance(node, ast.ImportFrom) and (node.module or "").startswith(("common", "dts_")):
            names += [alias.asname or alias.name for alias in node.names]
    return [name for name in names if not name.startswith("_")]


def tracked_files(root: Path) -> set[str]:
    """Return the files that git tracks; none if this is not a checkout. Exits if git can't read a checkout."""
    try:
        names = set(git(root, "ls-files", "-z").decode(errors="surrogateescape").split("\0"))
    except (OSError, subprocess.CalledProcessError) as error:
        if (root / ".git").exists():
            raise SystemExit(
                f"dts packs only the files that git tracks, but `git ls-files` fails in {root}: {error}\n"
                "Install git and make that command work, or build from a folder that `git archive` has filled."
            ) from None
        return set()
    # An archive may be unpacked inside of another project's checkout.
    return names if "pyproject.toml" in names else set()


def allowed_files(root: Path) -> set[str]:
    """Return the files that the patterns in ALLOWED let through. As in Docker, the last match counts."""
    names: set[str] = set()
    for line in (root / ALLOWED).read_text().splitlines():
        allows = line.startswith("!")
        # Searching all of .venv is slow, and useless while there is nothing to exclude.
        if line and not line.startswith("#") and (allows or names):
            paths = root.glob(line.removeprefix("!"))
            found = {path.relative_to(root).as_posix() for path in paths if path.is_file()}
            names = names | found if allows else names - found
    return names


def git(root: Path, *arguments: str) -> bytes:
    """Return the output of a git command. Its errors go to stderr only in a checkout."""
    errors = None if (root / ".git").exists() else subprocess.DEVNULL
    return subprocess.run(["git", *arguments], cwd=root, stdout=subprocess.PIPE, stderr=errors, check=True).stdout
