"""Downloads continue after interruptions, and a jar gets its name only when it is complete and verified."""

import base64
from collections.abc import Iterator
from pathlib import Path
from threading import Event

import pytest

from dts_tools.lab.errors import DownloadFailed, UnusableHome, WrongChecksum
from dts_tools.lab.ports import free_ports
from dts_tools.lab.servers.java import download as module
from dts_tools.lab.servers.java.download import TRIES, download
from dts_tools.lab.servers.java.maven import Repository
from tests.tools.lab.java.repository import CONTENT, RemoteRepository, jar_of

JAR = jar_of()
PATH = f"/maven2/{JAR.path}"


@pytest.fixture(autouse=True)
def _soon(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(module, "PAUSE", 0.001)
    for name in ("http_proxy", "https_proxy", "all_proxy", "HTTP_PROXY", "HTTPS_PROXY", "ALL_PROXY"):
        monkeypatch.delenv(name, raising=False)


@pytest.fixture
def remote() -> Iterator[RemoteRepository]:
    with RemoteRepository() as repository:
        repository.offer(JAR)
        yield repository


def fetch(remote: RemoteRepository, folder: Path) -> list[int]:
    """Download a file. Returns the sizes of the received parts."""
    came: list[int] = []
    download(JAR, Repository.at(remote.url), folder, Event(), came.append)
    return came


def test_a_download_continues_after_several_broken_connections(remote: RemoteRepository, tmp_path: Path) -> None:
    remote.breaks_after[PATH] = [100_000, 0, 200_000]
    came = fetch(remote, tmp_path)
    assert (tmp_path / JAR.name).read_bytes() == CONTENT
    assert sum(came) == len(CONTENT)
    asked = [headers.get("Range") for headers in remote.headers]
    assert asked == [None, "bytes=100000-", "bytes=100000-", "bytes=300000-"]


def test_the_next_call_continues_an_interrupted_download(remote: RemoteRepository, tmp_path: Path) -> None:
    remote.breaks_after[PATH] = [50_000] * TRIES
    with pytest.raises(
        DownloadFailed, match=rf"can't download {remote.url}/{JAR.path}: .*\({TRIES} attempts\)\. Run `dts infra"
    ):
        fetch(remote, tmp_path)
    assert [path.name for path in tmp_path.iterdir()] == [f"{JAR.name}.part"]
    came = fetch(remote, tmp_path)
    assert remote.headers[-1]["Range"] == f"bytes={50_000 * TRIES}-"
    assert came[0] == 50_000 * TRIES
    assert sum(came) == len(CONTENT)
    assert (tmp_path / JAR.name).read_bytes() == CONTENT


def test_if_the_server_does_not_support_ranges_the_download_restarts(remote: RemoteRepository, tmp_path: Path) -> None:
    remote.ranges = False
    remote.breaks_after[PATH] = [100_000]
    came = fetch(remote, tmp_path)
    assert (tmp_path / JAR.name).read_bytes() == CONTENT
    assert sum(came) == len(CONTENT)


@pytest.mark.parametrize("left", [b"of another file", CONTENT[:-1] + b"?", CONTENT + b"more"], ids=len)
def test_a_part_of_another_file_is_discarded(remote: RemoteRepository, tmp_path: Path, left: bytes) -> None:
    (tmp_path / f"{JAR.name}.part").write_bytes(left)
    came = fetch(remote, tmp_path)
    assert (tmp_path / JAR.name).read_bytes() == CONTENT
    assert sum(came) == len(CONTENT)


@pytest.mark.parametrize("offered", [b"<html>Log in here</html>", CONTENT[:-1] + b"?", b""], ids=len)
def test_a_wrong_file_is_refused_with_all_details(remote: RemoteRepository, tmp_path: Path, offered: bytes) -> None:
    remote.offer(JAR, offered)
    with pytest.raises(WrongChecksum) as refused:
        fetch(remote, tmp_path)
    other = jar_of(offered)
    assert f"{remote.url}/{JAR.path} is not the jar" in str(refused.value)
    assert f"expected {JAR.size} bytes with SHA-256 {JAR.sha256}" in str(refused.value)
    assert f"got {other.size} bytes with {other.sha256}" in str(refused.value)
    assert "DTS_MAVEN_URL" in str(refused.value)
    assert list(tmp_path.iterdir()) == []


def test_a_missing_file_is_reported_at_once(remote: RemoteRepository, tmp_path: Path) -> None:
    remote.files.clear()
    with pytest.raises(
        DownloadFailed,
        match=f"can't download {remote.url}/{JAR.path}: 404 Not Found; check that the mirror in DTS_MAVEN",
    ):
        fetch(remote, tmp_path)
    assert remote.asked[PATH] == 1


def test_a_server_error_is_retried(remote: RemoteRepository, tmp_path: Path) -> None:
    remote.status = [503, 429, 500]
    fetch(remote, tmp_path)
    assert (tmp_path / JAR.name).read_bytes() == CONTENT


def test_an_unreachable_repository_is_named_with_advice(tmp_path: Path) -> None:
    nowhere = Repository.at(f"http://user:secret@127.0.0.1:{next(free_ports())}/maven2")
    with pytest.raises(DownloadFailed) as failed:
        download(JAR, nowhere, tmp_path, Event())
    assert f"{nowhere.url}/{JAR.path}: [Errno 111] Connection refused" in str(failed.value)
    assert "set DTS_MAVEN_URL to a mirror" in str(failed.value)
    assert "secret" not in str(failed.value)


def test_a_silent_server_causes_a_timeout(
    remote: RemoteRepository, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(module, "ANSWER_WITHIN", 0.1)
    end = Event()
    remote.at_request = lambda: end.wait(60)
    with pytest.raises(DownloadFailed, match="timed out"):
        fetch(remote, tmp_path)
    end.set()


def test_a_password_is_not_sent_to_the_target_of_a_redirect(remote: RemoteRepository, tmp_path: Path) -> None:
    with RemoteRepository() as front:
        front.redirect = remote.url
        address = front.url.replace("//", "//a%40b:s:ecret@")
        download(JAR, Repository.at(address), tmp_path, Event())
        sent = base64.b64encode(b"a@b:s:ecret").decode()
        assert front.headers[0]["Authorization"] == f"Basic {sent}"
        assert "Authorization" not in remote.headers[0]
    assert (tmp_path / JAR.name).read_bytes() == CONTENT


def test_the_proxy_in_mavens_settings_is_used(remote: RemoteRepository, tmp_path: Path) -> None:
    proxy = remote.url.removesuffix("/maven2")
    download(JAR, Repository.at("http://repository.invalid/maven2", proxy=proxy), tmp_path, Event())
    assert (tmp_path / JAR.name).read_bytes() == CONTENT


def test_an_error_of_the_disk_is_not_treated_as_a_network_error(remote: RemoteRepository, tmp_path: Path) -> None:
    (tmp_path / f"{JAR.name}.part").symlink_to("/dev/full")
    with pytest.raises(
        UnusableHome, match=r"can't write .*\.part \(No space left on device\); free some space, or set DTS_J"
    ):
        fetch(remote, tmp_path)
    assert remote.asked[PATH] == 1
