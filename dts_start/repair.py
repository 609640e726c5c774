"""Says how to repair an installation from which `pip uninstall dts-client` has deleted the package dts_client."""

import json
import shlex
import sys
from importlib.metadata import distributions

UNKNOWN_SOURCE = "PATH_OF_YOUR_CLONE_OR_WHEEL"
"""Not the name dts-scheduler, because a stranger can own that name on an index."""


def missing_client_message(folder: str) -> str:
    """Return the error for the installation in this folder. Its last line is the command that repairs it."""
    installed = next(iter(distributions(name="dts-scheduler", path=[folder])), None)
    installer = installed.read_text("INSTALLER") if installed else None
    origin = installed.read_text("direct_url.json") if installed else None
    if installer and installer.strip() == "uv":
        command = ["uv", "pip", "install", "--python", sys.executable, "--reinstall"]
    else:
        command = [sys.executable, "-m", "pip", "install", "--force-reinstall"]
    command += ["--no-deps", _source(origin) if origin else UNKNOWN_SOURCE]
    return (
        "dts: its package dts_client is missing. Uninstalling dts-client deletes it, because both have the same files. "
        f"To repair that, install dts again:\n  {shlex.join(command)}"
    )


def _source(direct_url_json: str) -> str:
    """Return the clone, the wheel or the commit from which dts was installed, as an argument for the installer.

    https://packaging.python.org/en/latest/specifications/direct-url-data-structure/
    """
    origin = json.loads(direct_url_json)
    url: str = origin["url"]
    if repository := origin.get("vcs_info"):
        return f"{repository['vcs']}+{url}@{repository['commit_id']}"
    return url
