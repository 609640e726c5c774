"""No service or agent takes over a directory of another user."""

import os
import pwd
from pathlib import Path

import pytest

from common.domain.errors import BadSetting
from stage5_ops.agents.dependencies.environments import _make_passable
from stage5_ops.hosting.server.local_agent import run
from stage5_ops.hosting.server.local_agent.files import LocalIdentity, write_identity
from stage5_ops.hosting.systemd import installation
from stage5_ops.hosting.systemd.scope import Scope
from stage5_ops.hosting.systemd.units import Unit


def test_a_separate_agent_refuses_the_home_of_another_user(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    write_identity(tmp_path, LocalIdentity("own"))
    monkeypatch.setenv("DTS_HOME", str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    monkeypatch.setattr("common.process.running.setup_logging", lambda *_: None)
    monkeypatch.setattr(run, "run_local_agent", lambda *_: pytest.fail("the agent started"))
    with pytest.raises(BadSetting, match=r"home .* belongs to another user"):
        run.run_separately(tmp_path)


def test_a_service_is_not_installed_on_the_data_of_another_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    account = pwd.struct_passwd(("dts", "x", os.getuid() + 1, os.getgid(), "", "/", "/bin/false"))
    # These two need root.
    monkeypatch.setattr(installation, "ensure_account", lambda _: account)
    monkeypatch.setattr(installation, "check_program", lambda *_: None)
    unit = Unit(Scope(tmp_path, tmp_path, tmp_path, "dts"), "server", ("dts",), tmp_path, tmp_path / "server.env")
    with pytest.raises(BadSetting, match="belongs to another user"):
        installation._prepare_account(unit, [])


def test_environments_are_not_built_behind_a_link_or_in_the_directory_of_another_user(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "link").symlink_to(tmp_path)
    with pytest.raises(PermissionError, match="not a directory of the agent's user"):
        _make_passable(tmp_path / "link")
    monkeypatch.setattr(os, "geteuid", lambda: os.getuid() + 1)
    with pytest.raises(PermissionError, match="not a directory of the agent's user"):
        _make_passable(tmp_path)
