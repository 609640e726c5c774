"""Where a new machine gets dts, which is not on PyPI: from where the server got it."""

import json
import shlex
from dataclasses import dataclass
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from urllib.parse import unquote, urlsplit

from common.process.release import DISTRIBUTION


@dataclass(frozen=True, slots=True)
class InstallSource:
    """Its texts are quoted for a shell."""

    requirement: str = "./dts"
    """The argument of `pip install`."""
    copy_command: str = ""
    """Copies the source from the server's machine."""
    is_known: bool = True


UNKNOWN = InstallSource(is_known=False)


def recorded_origin() -> str:
    """Return the `direct_url.json` (PEP 610) of this installation, or ''."""
    try:
        return distribution(DISTRIBUTION).read_text("direct_url.json") or ""
    except PackageNotFoundError:
        return ""


def install_source(recorded: str, host: str) -> InstallSource:
    """Return the source that `recorded_origin` names, for a machine that reaches the server as `host`."""
    try:
        origin = json.loads(recorded)
        url = urlsplit(origin["url"])
        if url.scheme == "file":
            return _on_server(Path(unquote(url.path)), host)
        vcs = origin["vcs_info"]
        # Over HTTPS, even the name of the user can be a token.
        user = f"{url.username}@" if url.scheme == "ssh" and url.username else ""
        address = f"{url.scheme}://{user}{url.netloc.rpartition('@')[2]}{url.path}"
        return InstallSource(shlex.quote(f"{vcs['vcs']}+{address}@{vcs['commit_id']}"))
    except ValueError, KeyError, OSError:
        return UNKNOWN


def _on_server(path: Path, host: str) -> InstallSource:
    remote = shlex.quote(f"{host}:{path}")
    if (path / ".git").exists():
        return InstallSource(copy_command=f"git clone {remote} dts")
    if path.is_file():
        return InstallSource(shlex.quote(f"./{path.name}"), f"scp {remote} .")
    return UNKNOWN
