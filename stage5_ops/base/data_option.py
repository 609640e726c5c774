"""The option --data, for all commands that use a data directory. It loads quickly, for `dts help`."""

import os
from contextlib import suppress
from pathlib import Path

import click

from stage5_ops.base.files import state_directory
from stage5_ops.base.image import VOLUME, in_image


def default_path() -> Path:
    """Return the data directory for commands without --data. It is never /var/lib/dts, the agents' home."""
    usual = state_directory("dts-server")
    return VOLUME / "server" if in_image() and not _is_chosen(usual) else usual


def _is_chosen(usual: Path) -> bool:
    """Return whether a container has data or a mount at the usual place, or variables that have moved that place."""
    has_own_home = os.environ.get("HOME", "/") not in ("/", "/root", str(VOLUME))
    return has_own_home or "XDG_STATE_HOME" in os.environ or os.access(usual, os.F_OK)


def directory_of_socket(redis_url: str | None) -> Path | None:
    """Return the data directory of this user whose store has this URL. Its archive is found only by the directory."""
    url = redis_url or ""
    if url.startswith("unix://") and url.endswith("/store/valkey.sock"):
        return own_directory(Path(url.removeprefix("unix://")).parents[1])
    return None


def own_directory(path: Path | None = None) -> Path | None:
    """Return this path, or else the default one, if it is a data directory of this user."""
    # RuntimeError: the user has no home.
    with suppress(OSError, RuntimeError):
        path = path or default_path()
        if (path / "server.json").stat().st_uid == os.geteuid():
            return path
    return None


def _path(ctx: click.Context, param: click.Parameter, value: str | None) -> Path | None:
    if value is not None and not value.strip():
        raise click.BadParameter("it is empty; name a directory.", ctx, param)
    return None if value is None else Path(value).expanduser()


_DEFAULT = f"~/.local/state/dts-server; for root /var/lib/dts-server; in the image {VOLUME}/server"
data_option = click.option(
    "--data",
    metavar="DIR",
    type=click.Path(readable=False),
    callback=_path,
    help=f"The server's data directory.  [default: {_DEFAULT}]",
)
"""Passes `data: Path | None`. `DataDirectory(None)` is the default directory."""
