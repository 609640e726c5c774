"""Installs the pinned jars: copies them from Maven's local repository, or downloads them."""

import contextlib
import fcntl
import os
import shutil
from collections.abc import Iterator, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from dataclasses import dataclass
from pathlib import Path
from threading import Event

from dts_tools.lab.errors import UnusableHome
from dts_tools.lab.servers.java.download import Progress, download
from dts_tools.lab.servers.java.jars import Jar
from dts_tools.lab.servers.java.maven import Maven

MAX_PARALLEL_DOWNLOADS = 8


@dataclass(frozen=True, slots=True)
class Installed:
    """How many jars were in the folder before, copied or downloaded."""

    were_there: int
    copied: int
    downloaded: int


def install(
    jars: Sequence[Jar],
    folder: Path,
    maven: Maven,
    received: Progress = lambda _: None,
    total: Progress = lambda _: None,
) -> Installed:
    """Install all missing `jars` into `folder`, and verify their checksums.

    Blocks until everything is installed, and waits for other processes that install into the same folder. If it is
    interrupted, the next call continues.

    Args:
        received: called with the size of each downloaded part, in bytes.
        total: called once before the download, with the number of bytes to download.

    Raises DownloadFailed, WrongChecksum, UnusableHome.
    """
    with locked(folder):
        missing = [jar for jar in jars if not jar.is_at(folder / jar.name)]
        wanted = [jar for jar in missing if not _copied(jar, maven.local, folder)]
        total(sum(jar.size for jar in wanted))
        _download_all(wanted, maven, folder, received)
        return Installed(len(jars) - len(missing), len(missing) - len(wanted), len(wanted))


@contextlib.contextmanager
def locked(folder: Path) -> Iterator[None]:
    """Create the folder, and keep other installers out during the block. Turns OSError into UnusableHome."""
    try:
        folder.mkdir(parents=True, exist_ok=True)
        handle = os.open(folder / ".lock", os.O_RDWR | os.O_CREAT, 0o600)
        try:
            fcntl.flock(handle, fcntl.LOCK_EX)
            yield
        finally:
            os.close(handle)
    except OSError as error:
        raise UnusableHome(
            f"can't store jars in {folder} ({error.strerror or error}); set DTS_JARS to a writable directory"
        ) from error


def _copied(jar: Jar, repository: Path, folder: Path) -> bool:
    """Copy the jar from Maven's local repository. Returns False if it is missing, unreadable or different."""
    draft = folder / f"{jar.name}.copy"
    try:
        shutil.copyfile(repository / jar.path, draft)
    except OSError:
        return False
    if jar.is_at(draft):
        draft.replace(folder / jar.name)
        return True
    draft.unlink()
    return False


def _download_all(jars: Sequence[Jar], maven: Maven, folder: Path, received: Progress) -> None:
    """Download several jars at once. If one fails, or after Ctrl-C, the others stop, and their parts are kept."""
    stopped = Event()
    # Start with the largest files, because that takes the least time in total.
    queue = sorted(jars, key=lambda jar: -jar.size)
    with ThreadPoolExecutor(MAX_PARALLEL_DOWNLOADS) as pool:
        tasks = [pool.submit(download, jar, maven.remote, folder, stopped, received) for jar in queue]
        try:
            ended, _ = wait(tasks, return_when=FIRST_EXCEPTION)
        finally:
            stopped.set()
            pool.shutdown(cancel_futures=True)
    # The others were only stopped, and their errors explain nothing.
    for task in ended:
        task.result()
