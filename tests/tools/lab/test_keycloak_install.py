"""Installations of Keycloak that fail. tests/stage5/access/login/test_keycloak.py runs the real one."""

import tarfile
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.root import root
from dts_tools.lab.errors import MissingServer
from dts_tools.lab.servers.java.jars import Jar
from dts_tools.lab.servers.keycloak import DISTRIBUTION, install_keycloak, keycloak_folder
from tests.tools.lab.java.repository import RemoteRepository


@pytest.mark.needs("java")
def test_a_download_with_another_checksum_is_not_unpacked(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    # Maven's local repository is there.
    monkeypatch.setenv("HOME", str(tmp_path))
    with RemoteRepository() as repository:
        repository.offer(DISTRIBUTION)
        settings = {"DTS_JARS": str(tmp_path / "jars"), "DTS_MAVEN_URL": repository.url}
        done = CliRunner().invoke(root, ["infra", "install", "--only", "keycloak"], env=settings)
    assert (done.exit_code, DISTRIBUTION.sha256 in done.stderr, "Building" in done.stderr) == (1, True, False)


@pytest.mark.needs("java")
def test_a_build_that_fails_installs_nothing_and_keeps_the_download(tmp_path: Path) -> None:
    def download_an_empty_one(file: Jar, folder: Path) -> None:
        folder.mkdir(exist_ok=True)
        with tarfile.open(folder / file.name, "w:gz") as archive:
            archive.addfile(tarfile.TarInfo("keycloak/version.txt"))

    with pytest.raises(MissingServer, match=r"(?s)can't be built .*QuarkusEntryPoint"):
        install_keycloak(tmp_path, download_an_empty_one)
    with pytest.raises(MissingServer, match="is not installed"):
        keycloak_folder(tmp_path)
    assert list(tmp_path.glob(f"*/{DISTRIBUTION.name}"))
