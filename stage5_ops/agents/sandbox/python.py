"""The files that a Python needs in a sandbox, without the home or project around them."""

import json
import os
import subprocess
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from common.executors.commands import inherited_environment
from common.executors.context import ExecutorContext
from common.executors.warm.interpreter import CLIENT_FILES, PROGRAM
from stage5_ops.agents.users.account import ANSWER_WITHIN

_ASK = (
    "import json, site, sys; print(); print(json.dumps([sys.executable, [sys.prefix, sys.base_prefix], sys.path[1:], "
    "site.USER_BASE if site.USER_SITE in sys.path else '']))"
)
_OF_A_PREFIX = ("bin", "lib", "lib64", "include", "ssl", "pyvenv.cfg")
"""Not the whole prefix, which may be ~/.local or a project."""
_MODULE_SUFFIXES = (".py", ".so", ".dist-info", ".libs")


@dataclass(frozen=True, slots=True)
class Installation:
    """An installed Python."""

    executable: str
    paths: Sequence[str] = ()
    """Its programs, its library and its packages."""
    projects: Sequence[str] = ()
    """The other directories that it imports from, as after `pip install -e`."""
    user_base: str = ""
    """Where `pip install --user` has put packages."""


def find_installation(context: ExecutorContext) -> Installation:
    """Ask the agent's Python, as the user of the tasks. It has no paths if that user can't start it."""
    popen = context.user.popen if context.user else subprocess.Popen
    env, quiet = inherited_environment(context), subprocess.DEVNULL
    try:
        with popen([context.python, "-c", _ASK], cwd="/", env=env, stdout=subprocess.PIPE, stderr=quiet) as process:
            try:
                answer = process.communicate(timeout=ANSWER_WITHIN)[0]
            finally:
                process.kill()
        executable, prefixes, searched, user_base = json.loads(answer.strip().rpartition(b"\n")[2])
    except FileNotFoundError, NotADirectoryError, PermissionError, ValueError:
        return Installation(context.python)
    except subprocess.TimeoutExpired:
        raise TimeoutError(0, "Python does not start", context.python) from None
    paths = [executable, *(f"{prefix}/{name}" for prefix in dict.fromkeys(prefixes) for name in _OF_A_PREFIX)]
    paths += [path for path in searched if path.endswith(("-packages", ".zip", ".egg"))]
    projects = [path for path in searched if not any(map(Path(path).is_relative_to, paths))]
    return Installation(executable, paths, projects, user_base)


def modules_in(directory: str) -> list[str]:
    """Return the modules and packages of a directory. Its other files may be logs, backups or passwords."""
    # Each attempt uses this, and texts take a fraction of the time of paths.
    try:
        with os.scandir(directory) as entries:
            return [entry.path for entry in entries if not entry.is_symlink() and _is_module(entry)]
    except OSError:
        return []


def _is_module(entry: os.DirEntry[str]) -> bool:
    return entry.name.endswith(_MODULE_SUFFIXES) or (entry.is_dir() and os.access(f"{entry.path}/__init__.py", os.F_OK))


def compile_programs() -> None:
    """Write the bytecode of the programs that run calls, if the installer has not.

    A sandbox can't write it, so each call would compile them again.
    """
    import compileall  # Many agents never need it.

    for file in (*Path(PROGRAM).parent.glob("*.py"), *CLIENT_FILES):
        compileall.compile_file(file, quiet=2)
