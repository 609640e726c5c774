"""Removes unused environments, unfinished builds of killed agents, and old caches of uv."""

import logging
import time
from collections.abc import Iterator
from pathlib import Path

from common.executors.directory import remove_directory
from stage5_ops.agents.dependencies.environments import BUILD, CACHE, USE, is_own_directory
from stage5_ops.agents.dependencies.locks import locked_if_free

log = logging.getLogger("dts.dependencies")


def sweep(root: Path, retention: float) -> Iterator[Path]:
    """Remove what nobody has locked, for all users. Yields each directory after its removal; holds no lock then.

    An environment goes `retention` seconds after its last use, and a cache that long after its creation.
    """
    if not is_own_directory(root):
        return
    for folder in filter(is_own_directory, sorted(root.iterdir())):
        for lock in sorted(folder.glob(f"*{USE}")):
            try:
                with locked_if_free(lock) as free:
                    removed = _remove_unused(lock, retention) if free else []
            except OSError as error:
                log.warning("can't clean up %s: %s", lock.with_suffix(""), error)
            else:
                yield from removed


def _remove_unused(lock: Path, retention: float) -> list[Path]:
    link, expired = lock.with_suffix(""), time.time() - lock.stat().st_mtime >= retention
    if link.name == CACHE:
        # Environments have hard links or copies of its files, so they don't need it.
        unused = [link] if expired and link.exists() else []
    else:
        if expired:
            # First, so that no task gets the rest of an environment if the agent dies now.
            link.unlink(missing_ok=True)
        current = link.readlink().name if link.is_symlink() else ""
        unused = [
            version for version in link.parent.glob(f"{link.name}.*") if version.is_dir() and version.name != current
        ]
    for directory in unused:
        remove_directory(directory)
    if expired:
        link.with_suffix(BUILD).unlink(missing_ok=True)
        lock.unlink()
    return unused
