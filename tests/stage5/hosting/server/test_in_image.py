"""Containers that were set up by hand keep their data and their names. The image itself is in deploy/test_image.py."""

import os
import socket
import sys
from pathlib import Path

import pytest

from stage5_ops.base import data_option, image

pytestmark = pytest.mark.long


@pytest.fixture(autouse=True)
def _in_image(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "bin").mkdir()
    (tmp_path / "bin/dts-entrypoint").touch()
    monkeypatch.setattr(sys, "prefix", str(tmp_path))
    monkeypatch.setattr(os, "geteuid", lambda: image.USER)
    monkeypatch.setattr(data_option, "VOLUME", tmp_path)
    monkeypatch.setenv("HOME", str(tmp_path))
    monkeypatch.delenv("XDG_STATE_HOME", raising=False)


def test_a_volume_with_data_at_the_usual_place_keeps_it(tmp_path: Path) -> None:
    assert data_option.default_path() == tmp_path / "server"
    usual = tmp_path / ".local/state/dts-server"
    usual.mkdir(parents=True)
    assert data_option.default_path() == usual


@pytest.mark.parametrize("variable", ["HOME", "XDG_STATE_HOME"])
def test_a_variable_still_moves_the_data(variable: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(variable, "/mounted")
    assert data_option.default_path().is_relative_to("/mounted")


@pytest.mark.parametrize(("name", "container"), [("0123456789ab", "0123456789ab"), ("db1", "CONTAINER")])
def test_only_a_generated_host_name_names_the_container(
    name: str, container: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(socket, "gethostname", lambda: name)
    assert image.on_host("dts list") == f"docker exec {container} dts list"
