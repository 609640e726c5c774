"""Gives libraries to a build in a sandbox, which has no network.

    mvn  →  a port in the sandbox  →  a Unix socket  →  MavenMirror, outside  →  Maven Central or its mirror

A build can only name a file of that one repository. Only MavenMirror writes the downloaded files, which all builds
read. So no build can change the libraries of another, and none uses ~/.m2.
"""

import hashlib
import re
import shutil
import socket
import tempfile
import threading
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from socketserver import BaseServer, ThreadingUnixStreamServer
from urllib.error import HTTPError

from common.domain.errors import BadSetting
from common.settings import Settings
from dts_tools.lab.ports import LOOPBACK
from dts_tools.lab.servers.java.download import ANSWER_WITHIN, BROKEN, read_file
from dts_tools.lab.servers.java.jars import default_folder
from dts_tools.lab.servers.java.maven import Maven

_FILE = re.compile(r"(/\w[\w.+-]*)+(?<!\.md5)(?<!\.sha256)(?<!\.sha512)", re.ASCII)
_CHECKSUM = ".sha1"
_SETTINGS = """<settings><mirrors><mirror>
<id>dts</id><mirrorOf>*</mirrorOf><url>http://{host}:{port}</url>
</mirror></mirrors></settings>"""


@dataclass(frozen=True, slots=True)
class MirrorAddress:
    """`libraries` is a Maven repository with the files that were downloaded so far. `socket` serves the others."""

    libraries: Path
    socket: Path


class MavenMirror:
    """Serves one check until it is closed. It runs no code of a student, and reads no pom.xml. Raises OSError."""

    def __init__(self) -> None:
        self.failure = ""
        """Why a download has failed, unless the repository just lacks the file."""
        libraries = default_folder().with_name("maven")
        # A class without Java needs no cache.
        with suppress(OSError):
            libraries.mkdir(parents=True, exist_ok=True)
        self._running = ExitStack()
        # The path of a socket must be short, and TMPDIR may be long.
        directory = self._running.enter_context(tempfile.TemporaryDirectory(prefix="dts-maven-", dir="/tmp"))
        self.address = MirrorAddress(libraries, Path(directory, "socket"))
        mirror = self

        class Handler(_QuietHandler):
            def do_GET(self) -> None:
                status, content = mirror.get(self.path)
                self.send_response(status)
                self.send_header("Content-Length", str(len(content)))
                self.end_headers()
                self.wfile.write(content)

        self._running.enter_context(_serving(ThreadingUnixStreamServer(str(self.address.socket), Handler)))

    def get(self, path: str) -> tuple[HTTPStatus, bytes]:
        """Return a file of the repository, like /org/example/a/1.0/a-1.0.jar. Thread-safe."""
        if not _FILE.fullmatch(path):
            return HTTPStatus.NOT_FOUND, b""
        try:
            file = self.address.libraries / path.removeprefix("/")
            # The list of a library's versions grows.
            if not file.is_file() or file.name == "maven-metadata.xml":
                self._download(path.removesuffix(_CHECKSUM))
            return HTTPStatus.OK, file.read_bytes()
        except (*BROKEN, BadSetting) as error:
            if isinstance(error, HTTPError):
                error.close()
                if error.code == HTTPStatus.NOT_FOUND:
                    return HTTPStatus.NOT_FOUND, b""
            self.failure = f"can't download {path}: {error}; check the network or DTS_MAVEN_URL"
            return HTTPStatus.BAD_GATEWAY, b""

    def close(self) -> None:
        """Stop serving, and remove the socket."""
        self._running.close()

    def _download(self, path: str) -> None:
        repository = Maven.load(Settings.load().maven_url).remote
        content = read_file(repository, path)
        checksum = hashlib.sha1(content, usedforsecurity=False).hexdigest().encode()
        if checksum not in read_file(repository, path + _CHECKSUM).lower():
            raise OSError("its checksum is wrong")
        file = self.address.libraries / path.removeprefix("/")
        _store(file.with_name(file.name + _CHECKSUM), checksum)
        _store(file, content)


@contextmanager
def maven_options(mirror: MirrorAddress, private: Path) -> Iterator[Sequence[str]]:
    """Yield the options with which Maven uses the mirror during the block, and writes only to `private`."""

    class Forwarder(_QuietHandler):
        def do_GET(self) -> None:
            with socket.socket(socket.AF_UNIX) as connection:
                connection.connect(str(mirror.socket))
                connection.sendall(f"GET {self.path} HTTP/1.0\r\n\r\n".encode())
                with connection.makefile("rb") as answer:
                    shutil.copyfileobj(answer, self.wfile)

    server = ThreadingHTTPServer((LOOPBACK, 0), Forwarder)
    with _serving(server):
        settings = private / "settings.xml"
        settings.write_text(_SETTINGS.format(host=LOOPBACK, port=server.server_port))
        yield (
            f"--settings={settings}",
            f"--global-settings={settings}",
            f"-Dmaven.repo.local={private / 'repository'}",
            f"-Dmaven.repo.local.tail={mirror.libraries}",
        )


class _QuietHandler(BaseHTTPRequestHandler):
    timeout = ANSWER_WITHIN

    def handle(self) -> None:
        # The build may have been stopped.
        with suppress(ConnectionError):
            super().handle()

    def log_message(self, format: str, *args: object) -> None:  # noqa: A002
        """Log nothing."""


@contextmanager
def _serving(server: BaseServer) -> Iterator[None]:
    with server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield
        finally:
            server.shutdown()


def _store(file: Path, content: bytes) -> None:
    """Other builds must never see a part of the file."""
    file.parent.mkdir(parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile(dir=file.parent, prefix=".", delete=False) as part:
        part.write(content)
    Path(part.name).replace(file)
