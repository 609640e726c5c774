"""The compiled launch.c of a user: `dts launcher install` compiles it, and agents only load it."""

import ctypes
import os
import shutil
import subprocess
import tempfile
from hashlib import blake2b
from pathlib import Path

SOURCE = Path(__file__).with_name("launch.c")
COMPILER = "cc"
_OTHERS_MAY_WRITE = 0o022
_COMPILE_TIMEOUT = 60.0
"""The time limit for compiling, in seconds. It takes about 0.1 s on an idle machine."""


_loaded: list[ctypes.CDLL] = []


class NotCompiled(Exception):
    """There is no compiled launch.c that can be used. The message says why."""


def compiled_file() -> Path:
    """Return where the compiled file is, or will be. Its name depends on the source and the kind of processor.

    Raises NotCompiled if there is no directory for it.
    """
    try:
        cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache")
        version = blake2b(SOURCE.read_bytes() + os.uname().machine.encode(), digest_size=8).hexdigest()
    except (OSError, RuntimeError) as error:
        raise NotCompiled(f"there is no directory for the compiled launch.c: {error}") from error
    return cache / "dts" / "launch" / f"{version}.so"


def compile_and_load() -> ctypes.CDLL:
    """Compile launch.c if that was not done yet, and load it. Agents never call this. Raises NotCompiled."""
    file = compiled_file()
    try:
        if not file.exists():
            _compile(file)
    except (OSError, subprocess.SubprocessError) as error:
        raise NotCompiled(f"launch.c can't be compiled to {file}: {error}") from error
    return load_compiled()


def load_compiled() -> ctypes.CDLL:
    """Load the compiled file. Raises NotCompiled if it is missing or unusable."""
    file = compiled_file()
    try:
        _loaded[:] = [_load(file)]
    except FileNotFoundError:
        raise NotCompiled("the launcher is not installed") from None
    except OSError as error:
        raise NotCompiled(f"{file} can't be loaded ({error}); remove it") from error
    return _loaded[0]


def loaded_library() -> ctypes.CDLL | None:
    """Return the shared library compiled from launch.c, or None if this process has not loaded it."""
    return _loaded[0] if _loaded else None


def _compile(file: Path) -> None:
    if os.uname().machine != "x86_64":
        raise NotCompiled("launch.c is for x86-64 only")
    compiler = shutil.which(COMPILER)
    if not compiler:
        raise NotCompiled("there is no C compiler (cc); install one, like gcc")
    file.parent.mkdir(0o700, parents=True, exist_ok=True)
    with tempfile.TemporaryDirectory(dir=file.parent) as directory:
        made = Path(directory, file.name)
        done = subprocess.run(
            [compiler, "-std=gnu23", "-O2", "-shared", "-fPIC", "-o", made, SOURCE],
            capture_output=True,
            text=True,
            timeout=_COMPILE_TIMEOUT,
            check=False,
        )
        if done.returncode:
            raise NotCompiled(f"cc can't compile launch.c: {' '.join(done.stderr.split())[:200]}")
        made.chmod(0o700)
        # In one step, because an agent may start at the same time.
        made.replace(file)


def _load(file: Path) -> ctypes.CDLL:
    with file.open("rb") as opened:
        status = os.fstat(opened.fileno())
        if status.st_uid != os.geteuid() or status.st_mode & _OTHERS_MAY_WRITE:
            raise NotCompiled(f"other users may change {file}; remove it")
        # By its descriptor, so that the file that was checked is the one that is loaded.
        return ctypes.CDLL(f"/proc/self/fd/{opened.fileno()}")
