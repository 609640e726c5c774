"""Without options, `dts doctor` and `dts token` find the server of this user."""

import json
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.commands.doctor import doctor
from stage5_ops.access.tokens.commands import token
from tests.stage5.agents.joined.servers import Site


@pytest.mark.long
def test_the_default_directory_is_checked_unless_a_store_is_named(
    site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("stage5_ops.base.data_option.default_path", lambda: site.server.data)
    runner = CliRunner(env={"DTS_HOME": str(tmp_path), "DTS_REDIS_URL": None})
    plain = runner.invoke(doctor, ["--json"])
    assert str(site.server.data) in plain.stderr
    assert "archive.db" in str(json.loads(plain.stdout))
    named = runner.invoke(doctor, ["--json", "--redis-url", f"unix://{tmp_path}/none.sock"])
    assert str(site.server.data) not in named.output


@pytest.mark.long
def test_a_token_is_made_there_without_a_login(site: Site, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("stage5_ops.base.data_option.default_path", lambda: site.server.data)
    runner = CliRunner(env={"DTS_HOME": str(tmp_path), "XDG_CONFIG_HOME": str(tmp_path), "DTS_REDIS_URL": None})
    assert runner.invoke(token, ["new", "without-login", "--role", "viewer"]).exit_code == 0
    assert site.dts("token", "revoke", "without-login").returncode == 0
