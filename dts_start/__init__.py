"""Prevents other modules from replacing those of dts. It is loaded before the rest of dts.

`common` is a frequent name for packages and directories, like `queue.py` and `redis.py` for files. Python searches the
current directory and PYTHONPATH before installed packages.
"""

import os
import sys
from importlib import import_module
from importlib.util import find_spec, module_from_spec, spec_from_file_location

# pathlib is not used, because an agent's fence loads this module, and should need little memory.
OURS = os.path.dirname(os.path.dirname(os.path.realpath(__file__)))
"""The directory of the packages of dts."""
COMMON = os.path.join(OURS, "common")


def command() -> None:
    """The console script `dts`. It exits if the path has another `common`, because child processes would load that."""
    found = find_spec("common")
    folders = list((found.submodule_search_locations if found else None) or ())
    if COMMON not in map(os.path.realpath, folders):
        sys.exit(_foreign(folders[0] if folders else found.origin if found else None))
    require_client()
    # pydantic would search all installed packages for plugins, for each command and each process that it starts.
    os.environ.setdefault("PYDANTIC_DISABLE_PLUGINS", "true")
    import_module("dts_start.quick").start_quickly()
    import_module("dts_tools.cli.entry").main()


def load_common() -> None:
    """Load `common` of dts, even if the path has another one. Raises ImportError if the other one is already loaded."""
    loaded = sys.modules.get("common")
    if loaded:
        # A folder without __init__.py has no file.
        folder = os.path.dirname(os.path.realpath(loaded.__file__)) if loaded.__file__ else loaded.__path__[0]
        if folder != COMMON:
            raise ImportError(_foreign(folder))
        return
    spec = spec_from_file_location("common", os.path.join(COMMON, "__init__.py"), submodule_search_locations=[COMMON])
    if not spec or not spec.loader:
        raise ImportError(f"dts: {COMMON} is missing; install dts again")
    sys.modules["common"] = module_from_spec(spec)
    spec.loader.exec_module(sys.modules["common"])


def require_client() -> None:
    """Exit with advice if the package dts_client has been deleted."""
    found = find_spec("dts_client")
    # A folder that has lost its __init__.py is still found, but has no origin.
    if not found or not found.origin:
        sys.exit(import_module("dts_start.repair").missing_client_message(OURS))


def search_here_last() -> None:
    """Move the current directory to the end of the search path, where custom executors are still found."""
    try:
        here = os.getcwd()
    except FileNotFoundError:
        return
    if here != OURS:
        sys.path[:] = [*(folder for folder in sys.path if os.path.abspath(folder) != here), here]


def _foreign(folder: str | None) -> str:
    return (
        f"dts: another module named 'common' hides that of dts: {folder}. Remove its directory from PYTHONPATH, or "
        "install dts into its own environment. Programs that only use the API can import dts_client instead."
    )
