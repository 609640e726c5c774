"""The console says where a new machine gets dts."""

import json
from pathlib import Path

import pytest

from stage5_ops.agents.enrollment.install_source import UNKNOWN, InstallSource, install_source
from stage5_ops.agents.enrollment.join_command import ssh_host

pytestmark = pytest.mark.long


@pytest.mark.parametrize(
    ("url", "shown"),
    [
        ("https://token@git.example.com:8443/dts.git?key=hush", "https://git.example.com:8443/dts.git"),
        ("ssh://git:hush@git.example.com/dts.git", "ssh://git@git.example.com/dts.git"),
    ],
)
def test_a_git_url_has_the_servers_commit_and_no_secret(url: str, shown: str) -> None:
    recorded = json.dumps({"url": url, "vcs_info": {"vcs": "git", "commit_id": "abc123"}})
    assert install_source(recorded, "server") == InstallSource(f"git+{shown}@abc123")


def test_a_clone_is_copied_from_the_server_if_it_is_still_there(tmp_path: Path) -> None:
    clone = tmp_path / "my dts"
    recorded = json.dumps({"url": clone.as_uri()})
    assert install_source(recorded, "server") == UNKNOWN
    (clone / ".git").mkdir(parents=True)
    assert install_source(recorded, "server") == InstallSource("./dts", f"git clone 'server:{clone}' dts")


def test_a_wheel_is_copied_from_the_server(tmp_path: Path) -> None:
    wheel = tmp_path / "dts.whl"
    wheel.touch()
    recorded = json.dumps({"url": wheel.as_uri()})
    assert install_source(recorded, "server") == InstallSource("./dts.whl", f"scp server:{wheel} .")


@pytest.mark.parametrize("recorded", ["", "{}", '{"url": "https://example.com/hush/dts.whl"}'])
def test_other_origins_are_not_shown(recorded: str) -> None:
    assert install_source(recorded, "server") == UNKNOWN


@pytest.mark.parametrize(
    ("urls", "host"), [("https://a:8443,https://b", "a"), ("https://[fd00::1]", "[fd00::1]"), ("https://[", "SERVER")]
)
def test_the_server_is_named_as_in_the_join_command(urls: str, host: str) -> None:
    assert ssh_host(urls) == host
