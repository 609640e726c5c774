"""Downloads one file from a repository. It resumes interrupted downloads, and renames the file only when complete.

It uses urllib, because that reads proxies (https_proxy, no_proxy) and certificates (SSL_CERT_FILE, SSL_CERT_DIR) from
the environment.
"""

import base64
import contextlib
import hashlib
import http.client
import urllib.error
import urllib.request
from collections.abc import Callable, Iterator
from pathlib import Path
from threading import Event

from dts_client.tls import trusting
from dts_tools.lab.errors import DownloadFailed, UnusableHome, WrongChecksum
from dts_tools.lab.servers.java.jars import Jar
from dts_tools.lab.servers.java.maven import Repository

TRIES = 4
ANSWER_WITHIN = 10.0
"""Close a connection after this many seconds without data."""
PAUSE = 0.5
"""Seconds before the second attempt; doubled before each further one."""
PIECE = 65_536
BROKEN = (OSError, http.client.HTTPException)
"""Errors of the network; those of urllib are OSErrors."""

Progress = Callable[[int], None]
"""Called with the number of bytes received; negative if some have to be downloaded again."""


def download(
    jar: Jar, repository: Repository, folder: Path, stopped: Event, received: Progress = lambda _: None
) -> None:
    """Download `jar` into `folder` and check it. Blocks until it is complete.

    Only one process at a time may download into a folder. Raises DownloadFailed after repeated errors, or when
    `stopped` is set; the received part is kept for the next call. Raises WrongChecksum if the file is not this jar,
    and UnusableHome if the folder can't be written.
    """
    part = folder / f"{jar.name}.part"
    received(_size(part))
    in_one_piece = _fetch(jar, repository, part, stopped, received)
    if not in_one_piece and not jar.is_at(part):
        # The part from an earlier download may belong to another file.
        received(-_size(part))
        part.unlink()
        _fetch(jar, repository, part, stopped, received)
    if not jar.is_at(part):
        raise _wrong(jar, repository, part)
    part.replace(folder / jar.name)


def _fetch(jar: Jar, repository: Repository, part: Path, stopped: Event, received: Progress) -> bool:
    """Download the rest of `part`, with retries. Returns whether the whole file received in one response."""
    url = f"{repository.url}/{jar.path}"
    for attempt in range(TRIES):
        begun = _size(part)
        try:
            _fetch_rest(_request(url, repository, begun), repository, part, stopped, received)
            return not begun
        except urllib.error.HTTPError as error:
            error.close()
            if error.code < 500 and error.code not in (408, 429):
                raise _refused(url, error) from error
            last: Exception = error
        except BROKEN as error:
            last = error
        if stopped.wait(PAUSE * 2**attempt if attempt < TRIES - 1 else 0):
            break
    why = "stopped" if stopped.is_set() else getattr(last, "reason", None) or last
    raise DownloadFailed(f"can't download {url}: {why} ({TRIES} attempts). {ELSEWHERE}") from last


ELSEWHERE = (
    "Run `dts infra install` again to continue, or set DTS_MAVEN_URL to a mirror of Maven Central that you can reach"
)


def read_file(repository: Repository, path: str) -> bytes:
    """Return a whole file of the repository, whose path begins with a slash. Raises one of BROKEN."""
    with _opener(repository).open(_request(repository.url + path, repository, 0), timeout=ANSWER_WITHIN) as response:
        return bytes(response.read())


def _request(url: str, repository: Repository, begun: int) -> urllib.request.Request:
    request = urllib.request.Request(url, headers={"User-Agent": "dts"})  # noqa: S310  a Repository has http or https
    if begun:
        request.add_header("Range", f"bytes={begun}-")
    if repository.user:
        login = base64.b64encode(f"{repository.user}:{repository.password}".encode()).decode()
        # This header is not sent to the target of a redirect.
        request.add_unredirected_header("Authorization", f"Basic {login}")
    return request


def _fetch_rest(
    request: urllib.request.Request, repository: Repository, part: Path, stopped: Event, received: Progress
) -> None:
    begun = _size(part)
    try:
        response = _opener(repository).open(request, timeout=ANSWER_WITHIN)
    except urllib.error.HTTPError as error:
        if error.code == 416:  # the part is complete, or belongs to another file
            error.close()
            return
        raise
    with response:
        goes_on = response.status == 206 and response.headers.get("Content-Range", "").startswith(f"bytes {begun}-")
        received(0 if goes_on else -begun)
        with _writing(part, "ab" if goes_on else "wb") as write:
            while not stopped.is_set() and (piece := response.read(PIECE)):
                write(piece)
                received(len(piece))
        if response.length:
            raise http.client.IncompleteRead(b"", response.length)


@contextlib.contextmanager
def _writing(part: Path, mode: str) -> Iterator[Callable[[bytes], None]]:
    """Raise UnusableHome for errors of the disk, so that they are not treated as network errors."""

    def write(piece: bytes) -> None:
        try:
            file.write(piece)
            file.flush()
        except OSError as error:
            raise UnusableHome(f"can't write {part} ({error.strerror}); free some space, or set DTS_JARS") from error

    try:
        file = part.open(mode)
    except OSError as error:
        raise UnusableHome(f"can't write {part} ({error.strerror}); set DTS_JARS to another directory") from error
    try:
        yield write
    finally:
        # After an error, closing would try the same write again.
        with contextlib.suppress(OSError):
            file.close()


def _size(file: Path) -> int:
    return file.stat().st_size if file.exists() else 0


def _opener(repository: Repository) -> urllib.request.OpenerDirector:
    proxies = {"http": repository.proxy, "https": repository.proxy} if repository.proxy else None
    secure = urllib.request.HTTPSHandler(context=trusting())
    return urllib.request.build_opener(urllib.request.ProxyHandler(proxies), secure)


def _refused(url: str, error: urllib.error.HTTPError) -> DownloadFailed:
    advice = {
        401: "set user and password in DTS_MAVEN_URL or in Maven's settings.xml",
        403: "set user and password in DTS_MAVEN_URL or in Maven's settings.xml",
    }.get(error.code, "check that the mirror in DTS_MAVEN_URL or Maven's settings.xml is complete")
    return DownloadFailed(f"can't download {url}: {error.code} {error.reason}; {advice}")


def _wrong(jar: Jar, repository: Repository, part: Path) -> WrongChecksum:
    size, got = part.stat().st_size, hashlib.sha256(part.read_bytes()).hexdigest()
    part.unlink()
    return WrongChecksum(
        f"{repository.url}/{jar.path} is not the jar that dts was tested with: expected {jar.size} bytes with SHA-256 "
        f"{jar.sha256}, got {size} bytes with {got}. It was deleted. A proxy or mirror may have changed it, or sent "
        "another page: open that address to check, or set DTS_MAVEN_URL to another mirror"
    )
