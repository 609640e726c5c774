"""Keeps a running process from importing the modules of a release that was installed after its start.

They would not fit the modules that it has loaded already.
"""

import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from functools import cache
from importlib.machinery import PathFinder
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path

from common.domain.errors import Unready
from common.process.release import DISTRIBUTION, release


class _NewerModules:
    """An entry of `sys.meta_path` that finds nothing. `metadata` is the folder that an upgrade of dts removes."""

    def __init__(self, metadata: Path) -> None:
        self._metadata = metadata
        self._started = time.time()

    def find_spec(self, name: str, path: Sequence[str] | None = None, target: object = None) -> None:
        if self._metadata.exists():
            return
        spec = PathFinder.find_spec(name, path)
        # Unlike the time of the last write, an installer can't set this one back.
        if spec and spec.origin and Path(spec.origin).stat().st_ctime > self._started:
            raise Unready(
                f"another release was installed while dts {release()} was running, so it can't load {name}. "
                "Restart this process"
            )


@cache
def refuse_newer_modules() -> None:
    """From now on, importing a module that an upgrade of dts has written raises Unready, also in forks."""
    with suppress(PackageNotFoundError):
        name = f"{DISTRIBUTION.replace('-', '_')}-{release()}.dist-info"
        metadata = Path(str(distribution(DISTRIBUTION).locate_file(name)))
        if metadata.exists():
            sys.meta_path.insert(0, _NewerModules(metadata))
