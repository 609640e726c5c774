"""Maven's settings are respected: mirrors, passwords, proxies and the local repository."""

from pathlib import Path

import pytest

from common.domain.errors import BadSetting
from dts_tools.lab.servers.java.maven import CENTRAL, Maven, Repository, covers, settings_files

HEAD = '<?xml version="1.0"?>\n<settings xmlns="http://maven.apache.org/SETTINGS/1.2.0">'


def settings(path: Path, text: str) -> Path:
    path.write_text(f"{HEAD}{text}</settings>")
    return path


def mirror(name: str, of: str, url: str, more: str = "") -> str:
    return f"<mirror><id>{name}</id><mirrorOf>{of}</mirrorOf><url>{url}</url>{more}</mirror>"


@pytest.fixture
def file(tmp_path: Path) -> Path:
    return tmp_path / "settings.xml"


def test_the_setting_of_dts_takes_precedence_and_its_password_is_hidden(file: Path) -> None:
    settings(file, f"<mirrors>{mirror('m', '*', 'https://mirror.example/all')}</mirrors>")
    remote = Maven.load("https://me:secret@mine.example/maven/", [file]).remote
    assert (remote.url, remote.user, remote.password) == ("https://mine.example/maven", "me", "secret")
    assert "secret" not in repr(remote)


@pytest.mark.parametrize("url", ["ftp://host/x", "file:///srv/maven", "mirror.example/maven2", "https:///x"])
def test_an_invalid_address_is_refused(url: str, file: Path) -> None:
    with pytest.raises(BadSetting, match=r"DTS_MAVEN_URL: .* is not an http or https address, like https://repo1"):
        Maven.load(url, [file])
    settings(file, f"<mirrors>{mirror('odd', '*', url)}</mirrors>")
    with pytest.raises(BadSetting, match=r"mirror 'odd' of Maven's settings: .* is not an http or https address"):
        Maven.load(files=[file])


@pytest.mark.parametrize(
    ("of", "covered"),
    [
        ("central", True),
        ("*", True),
        ("external:*", True),
        ("internal,central", True),
        ("*, !internal", True),
        ("*,!central", False),
        ("internal", False),
        ("external:http:*", False),
        ("", False),
    ],
)
def test_a_mirror_is_used_if_it_includes_maven_central(of: str, covered: bool) -> None:
    assert covers(of) is covered


def test_the_default_settings_of_debian_and_maven_block_nothing(file: Path) -> None:
    blocker = mirror("maven-default-http-blocker", "external:http:*", "http://0.0.0.0/", "<blocked>true</blocked>")
    settings(file, f"<mirrors>{blocker}</mirrors>")
    assert Maven.load(files=[file]).remote.url == CENTRAL


def test_a_mirror_that_blocks_maven_central_is_respected(file: Path) -> None:
    settings(file, f"<mirrors>{mirror('no', '*', 'http://0.0.0.0/', '<blocked>true</blocked>')}</mirrors>")
    with pytest.raises(BadSetting, match="mirror 'no' of Maven's settings blocks Maven Central; set DTS_MAVEN_URL"):
        Maven.load(files=[file])


def test_the_login_of_a_mirror_can_come_from_the_environment(file: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("REPO_PASSWORD", "s&cret")
    servers = (
        "<servers><server><id>other</id><username>x</username></server>"
        "<server><id>m</id><username>me</username><password>${env.REPO_PASSWORD}</password></server></servers>"
    )
    settings(file, f"{servers}<mirrors>{mirror('m', '*', 'https://mirror.example/all')}</mirrors>")
    remote = Maven.load(files=[file]).remote
    assert (remote.user, remote.password) == ("me", "s&cret")


def test_an_encrypted_password_is_reported_with_an_alternative(file: Path) -> None:
    server = "<server><id>m</id><username>me</username><password>{COQLCE6DU6GtcS5P=}</password></server>"
    settings(file, f"<servers>{server}</servers><mirrors>{mirror('m', '*', 'https://mirror.example/')}</mirrors>")
    with pytest.raises(BadSetting, match=r"the password of 'm' in Maven's settings is encrypted.*DTS_MAVEN_URL_FILE"):
        Maven.load(files=[file])


def test_the_active_proxy_is_used_unless_the_host_is_excluded(file: Path) -> None:
    off = "<proxy><active>false</active><host>off.example</host></proxy>"
    on = (
        "<proxy><host>proxy.example</host><port>3128</port><username>me</username><password>pw</password>"
        "<nonProxyHosts>localhost|*.internal.example</nonProxyHosts></proxy>"
    )
    settings(file, f"<proxies>{off}{on}</proxies>")
    assert Maven.load(files=[file]).remote.proxy == "http://me:pw@proxy.example:3128"
    inside = mirror("m", "*", "https://repo.internal.example/m")
    settings(file, f"<proxies>{off}{on}</proxies><mirrors>{inside}</mirrors>")
    assert Maven.load(files=[file]).remote.proxy == ""


def test_the_users_settings_override_those_of_the_installation(file: Path, tmp_path: Path) -> None:
    settings(file, f"<mirrors>{mirror('mine', 'central', 'https://mine.example/m')}</mirrors>")
    other = f"<localRepository>/there</localRepository><mirrors>{mirror('all', '*', 'https://all.example')}</mirrors>"
    installed = settings(tmp_path / "installed.xml", other)
    maven = Maven.load(files=[file, installed])
    assert maven == Maven(Repository("https://mine.example/m"), Path("/there"))


def test_both_settings_files_are_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "opt" / "bin").mkdir(parents=True)
    (tmp_path / "opt" / "bin" / "mvn").touch(mode=0o755)
    (tmp_path / "mvn").symlink_to(tmp_path / "opt" / "bin" / "mvn")
    monkeypatch.setenv("HOME", "/home/somebody")
    monkeypatch.setenv("PATH", str(tmp_path))
    user = Path("/home/somebody/.m2/settings.xml")
    assert settings_files() == [user, tmp_path / "opt" / "conf" / "settings.xml"]
    monkeypatch.setenv("PATH", "/nowhere")
    assert settings_files() == [user]


def test_invalid_settings_files_are_named(file: Path) -> None:
    file.write_text("<settings><mirrors></settings>")
    with pytest.raises(BadSetting, match=rf"Maven's settings in {file} can't be read: mismatched tag"):
        Maven.load(files=[file])
    assert Maven.load("https://mine.example", [file]).remote.url == "https://mine.example"


@pytest.mark.parametrize(
    ("declared", "saved", "local"),
    [
        ("GBK", "gbk", "/仓库"),
        ("UTF-8", "gbk", "/jars"),
        ("UTF-8", "utf-8-sig", "/仓库"),
        ("UTF-16", "utf-16", "/仓库"),
        ("Shift_JIS", "shift_jis", "/倉庫"),
    ],
)
def test_settings_are_read_in_any_encoding(declared: str, saved: str, local: str, file: Path) -> None:
    file.write_text(
        f'<?xml version="1.0" encoding="{declared}"?><settings><!--阿里云--><localRepository>{local}</localRepository>'
        f"<mirrors>{mirror('m', '*', 'https://mirror.example', '<name>阿里云</name>')}</mirrors></settings>",
        encoding=saved,
    )
    assert Maven.load(files=[file]) == Maven(Repository("https://mirror.example"), Path(local))
