"""Packages in a local folder, for the real uv without a network."""

import io
import json
import tarfile
import zipfile
from dataclasses import dataclass
from importlib.metadata import distribution
from pathlib import Path

from dts_tools.lab.until import until

BACKEND = """
import json, os, shutil, subprocess, time

def build_wheel(folder, *_, **__):
    notes = {notes!r}
    quiet = dict.fromkeys(("stdout", "stderr"), subprocess.DEVNULL)
    child = subprocess.Popen(["sleep", "600"], start_new_session=True, **quiet)
    with open(notes + "/started.new", "w") as file:
        json.dump({{"pids": [os.getpid(), child.pid], "uid": os.getuid(), "env": dict(os.environ)}}, file)
    os.rename(notes + "/started.new", notes + "/started")
    while not os.path.exists(notes + "/go"):
        time.sleep(0.02)
    child.kill()
    shutil.copy({wheel!r}, folder)
    return {wheel!r}
"""


def script(*dependencies: str, code: str = "", more: str = "") -> str:
    """Return a script with a header. `more` are further lines of the header."""
    lines = [f"dependencies = {json.dumps(dependencies)}", *more.splitlines()]
    return "\n".join(["# /// script", *(f"# {line}" for line in lines), "# ///", code])


def settings_for(folder: Path) -> dict[str, str]:
    """Return the variables with which uv uses only this folder."""
    return {"UV_FIND_LINKS": str(folder), "UV_OFFLINE": "1", "UV_NO_CONFIG": "1"}


def add_wheel(folder: Path, name: str, version: str = "1.0", metadata: str = "") -> Path:
    """Create a package with a module that has VERSION, and a program that prints it."""
    info = f"{name}-{version}.dist-info"
    files = {
        f"{name}.py": f"VERSION = {version!r}\ndef main(): print('{name}', VERSION)\n",
        f"{info}/METADATA": f"Metadata-Version: 2.2\nName: {name}\nVersion: {version}\n{metadata}",
        f"{info}/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
        f"{info}/entry_points.txt": f"[console_scripts]\n{name} = {name}:main\n",
    }
    files[f"{info}/RECORD"] = "".join(f"{path},,\n" for path in (*files, f"{info}/RECORD"))
    with zipfile.ZipFile(path := folder / f"{name}-{version}-py3-none-any.whl", "w") as wheel:
        for inside, text in files.items():
            wheel.writestr(inside, text)
    return path


def add_installed(folder: Path, name: str, version: str = "") -> None:
    """Make a wheel from a pure Python package of this environment, under another `version` if one is given."""
    installed = distribution(name)
    version = version or installed.version
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-any.whl", "w") as wheel:
        for file in installed.files or ():
            if file.suffix != ".pyc" and file.name not in ("INSTALLER", "REQUESTED"):
                data = file.read_binary()
                if file.name in ("METADATA", "RECORD"):
                    data = data.replace(installed.version.encode(), version.encode())
                wheel.writestr(str(file).replace(installed.version, version), data)


@dataclass
class Build:
    """What a build script has seen. `pids` are its own, and that of a child in another session."""

    pids: list[int]
    uid: int
    env: dict[str, str]


class SourcePackage:
    """A package whose build script notes who runs it, and then waits until `finish` is called."""

    def __init__(self, folder: Path, name: str) -> None:
        self._notes = folder / f"notes-of-{name}"
        self._notes.mkdir()
        self._notes.chmod(0o777)
        wheel = add_wheel(self._notes, name)
        files = {
            "pyproject.toml": b'[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n',
            "PKG-INFO": f"Metadata-Version: 2.2\nName: {name}\nVersion: 1.0\n".encode(),
            "backend.py": BACKEND.format(notes=str(self._notes), wheel=wheel.name).encode(),
            wheel.name: wheel.read_bytes(),
        }
        with tarfile.open(folder / f"{name}-1.0.tar.gz", "w:gz") as archive:
            for inside, data in files.items():
                entry = tarfile.TarInfo(f"{name}-1.0/{inside}")
                entry.size = len(data)
                archive.addfile(entry, io.BytesIO(data))

    def started(self) -> Build:
        """Wait until its build script runs."""
        until((self._notes / "started").exists, within=60, what="the build script")
        return Build(**json.loads((self._notes / "started").read_text()))

    def finish(self) -> None:
        (self._notes / "go").touch()
