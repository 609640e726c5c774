"""Project: what the files of a task say about its environment. Internal.

uv gets only the files that describe dependencies, and never the code. So tasks with the same description can share an
environment, and each imports the code of its own revision.
"""

import hashlib
import os
import re
import tomllib
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from packaging.specifiers import SpecifierSet
from packaging.utils import canonicalize_name
from packaging.version import Version

LOCK, PYPROJECT, REQUIREMENTS, PYTHON_VERSION = "uv.lock", "pyproject.toml", "requirements.txt", ".python-version"
_PACKAGES = (".whl", ".zip", ".tar", ".tgz", ".gz", ".bz2", ".xz", ".zst")
_NESTED = re.compile(r"(?:-[rc]|--requirement|--constraint)[\s=]*(?P<path>[^:]+)")
_LINKS = re.compile(r"(?:-f|--find-links)[\s=]*(?P<path>[^\s=/$][^:]*)")
_LOCAL = re.compile(
    r"(?:(?:-e|--editable)[\s=]*|[\w.-]+\s*@\s*)?(?:file:)?(?P<path>(?:\.|\w[\w.-]*/)[^;\[]*?|[\w.+-]+\.whl)"
    r"(?P<rest>\[.*|\s*;.*|\s+--hash.*)?"
)


@dataclass(frozen=True, slots=True)
class LocalPackage:
    """A package whose code is in the task's files."""

    name: str
    version: str
    metadata: dict[str, Any]
    """The table `[project]`."""

    @property
    def wheel(self) -> str:
        """The file name of its wheel without code."""
        return f"{re.sub(r'[-_.]+', '_', self.name)}-{self.version}-py3-none-any.whl"


class Project:
    """Reads the project in `root`. Raises ValueError with advice, and OSError."""

    def __init__(self, root: Path) -> None:
        if not root.is_absolute():
            raise ValueError("a project needs `files`")
        self._root = Path(os.path.normpath(root))
        self.files: dict[str, bytes] = {}
        """The files for uv, by relative path."""
        self.packages: dict[str, LocalPackage] = {}
        """By relative folder."""
        self.imports = ["."]
        """The relative folders from which the task imports modules."""
        self.source = next((name for name in (LOCK, REQUIREMENTS, PYPROJECT) if (root / name).is_file()), "")
        """The file that decides what is installed."""
        if not self.source:
            raise ValueError(f"add {LOCK}, {PYPROJECT} or {REQUIREMENTS} to `files`, outside of any folder")
        for name in (LOCK, "uv.toml"):
            if (root / name).is_file():
                self._read(name)
        for registry in set(re.findall(rb'registry = "([^":]+)"', self.files.get(LOCK, b""))):
            self._add_wheels(os.fsdecode(registry))
        if self.source == REQUIREMENTS:
            self._add_imports(".", ["src"])
            self._add_requirements(REQUIREMENTS)
        else:
            self._add_local(".", self.source)
        self.requires_python = self._python_versions()

    def digest(self) -> list[tuple[str, str]]:
        """Return a value that is equal for projects that need the same environment."""
        return [(path, hashlib.sha256(data).hexdigest()) for path, data in sorted(self.files.items())]

    def _python_versions(self) -> str:
        wanted = [str(package.metadata.get("requires-python", "")) for package in self.packages.values()]
        if (self._root / PYTHON_VERSION).is_file():
            text = re.sub(r"#.*", "", self._text(PYTHON_VERSION))
            if not (version := re.match(r"\s*(?:c?python[-@]?)?(3(\.\d+){0,2})(\s|$)", text)):
                raise ValueError(
                    f"{PYTHON_VERSION} must have a version like 3.12. Change it, or remove it from `files`"
                )
            wanted.append(f"=={version[1]}.*")
        return str(SpecifierSet(",".join(wanted)))

    def _add_requirements(self, path: str) -> None:
        if path in self.files:
            return
        lines = re.sub(r"\\\r?\n", " ", self._text(path)).splitlines()
        for number, line in enumerate(lines):
            text = re.sub(r"(^|\s)#.*", "", line).strip()
            if found := _NESTED.fullmatch(text):
                self._add_requirements(self._locate(Path(path).parent / found["path"], path))
            elif found := _LINKS.fullmatch(text):
                beside = Path(path).parent / found["path"]
                folder = self._locate(beside if (self._root / beside).exists() else found["path"], path)
                self._add_wheels(folder)
                # Versions of uv differ in where a relative path starts.
                lines[number] = f"--find-links ${{PROJECT_ROOT}}/{folder}"
            elif (found := _LOCAL.fullmatch(text)) and (package := self._add_local(found["path"], path)):
                lines[number] = f"../{package.wheel}{found['rest'] or ''}"
        self.files[path] = "\n".join(lines).encode()

    def _add_wheels(self, folder: str | Path) -> None:
        """Add a folder of `find-links`, if it is among the task's files. uv finds or reports other locations."""
        path = Path(os.path.normpath(self._root / folder))
        if path.is_relative_to(self._root):
            for file in path.glob("*"):
                if file.name.endswith(_PACKAGES) and file.is_file():
                    self._read(str(file.relative_to(self._root)))

    def _add_local(self, named: str | Path, named_in: str) -> LocalPackage | None:
        """Add a wheel, or a package's folder together with the local packages that it uses."""
        folder = self._locate(named, named_in)
        if (self._root / folder).is_file():
            self._read(folder)
        elif (path := self._locate(Path(folder, PYPROJECT), named_in)) not in self.files:
            try:
                self._add_package(folder, path, tomllib.loads(self._text(path)))
            except (tomllib.TOMLDecodeError, AttributeError, KeyError, TypeError, NotImplementedError) as error:
                raise ValueError(f"{path} is not valid ({error}). `uv lock` shows the mistake") from None
        return self.packages.get(folder)

    def _add_package(self, folder: str, path: str, table: dict[str, Any]) -> None:
        metadata, tools = table.get("project", {}), table.get("tool", {})
        uv = tools.get("uv", {})
        if not (metadata or "workspace" in uv) or "dependencies" in metadata.get("dynamic", ()):
            raise ValueError(f"{path} does not list `dependencies` in [project]. List them there, or in {REQUIREMENTS}")
        if metadata:
            name, version = str(canonicalize_name(metadata["name"], validate=True)), metadata.get("version", "0")
            self.packages[folder] = LocalPackage(name, str(Version(version)), metadata)
        if self.source != LOCK:
            # uv would need the code to compute the version.
            self.files[path] = re.sub(rb"(?m)^dynamic *= *\[[^]]*\bversion\b[^]]*]", b'version = "0"', self.files[path])
        self._add_imports(folder, _code_folders(tools))
        self._add_members_and_sources(folder, path, uv)
        for links in uv.get("find-links", ()):
            self._add_wheels(Path(folder, links))

    def _add_members_and_sources(self, folder: str, path: str, uv: dict[str, Any]) -> None:
        workspace, base = uv.get("workspace", {}), self._root / folder
        excluded = {found for pattern in workspace.get("exclude", ()) for found in base.glob(f"{pattern}/{PYPROJECT}")}
        for pattern in workspace.get("members", ()):
            self._check_inside(Path(folder, pattern), path)
            for member in sorted(set(base.glob(f"{pattern}/{PYPROJECT}")) - excluded):
                self._add_local(member.parent.relative_to(self._root), path)
        for sources in uv.get("sources", {}).values():
            for source in sources if isinstance(sources, list) else [sources]:
                if "path" in source:
                    self._add_local(Path(folder, source["path"]), path)
                elif self.source == REQUIREMENTS and "workspace" not in source:
                    raise ValueError(f"[tool.uv.sources] in {path} needs {LOCK}. Run `uv lock`, and add it to `files`")

    def _add_imports(self, folder: str, candidates: list[str]) -> None:
        paths = [self._check_inside(Path(folder, candidate), PYPROJECT) for candidate in candidates]
        existing = [path for path in paths if (self._root / path).is_dir()]
        self.imports = list(dict.fromkeys([*self.imports, *(existing or [folder])]))

    def _locate(self, named: str | Path, named_in: str) -> str:
        path = self._check_inside(named, named_in)
        if not (self._root / path).exists():
            raise ValueError(f"{named_in} needs {path}, which is not in the task's files. Add it to `files`")
        return path

    def _check_inside(self, named: str | Path, named_in: str) -> str:
        path = os.path.normpath(named)
        if path.split("/")[0] in ("", ".."):
            raise ValueError(f"{named_in} names {path}, which is outside the task's files. Move it into the project")
        return path

    def _read(self, path: str) -> bytes:
        self.files[path] = (self._root / path).read_bytes()
        return self.files[path]

    def _text(self, path: str) -> str:
        data = self._read(path)
        # PowerShell writes UTF-16 for `pip freeze > requirements.txt`.
        return data.decode("utf-16" if data.startswith(b"\xff\xfe") else "utf-8-sig", errors="replace")


def _code_folders(tools: dict[str, Any]) -> list[str]:
    """Return the folders in which the settings of uv, setuptools and hatch expect a package's modules."""

    def setting(*keys: str) -> list[str]:
        value: Any = tools
        for key in keys:
            value = value.get(key, []) if isinstance(value, dict) else []
        return [value] if isinstance(value, str) else list(value)

    return [
        *setting("uv", "build-backend", "module-root"),
        *setting("setuptools", "package-dir", ""),
        *setting("setuptools", "packages", "find", "where"),
        *(str(Path(package).parent) for package in setting("hatch", "build", "targets", "wheel", "packages")),
    ] or ["src"]
