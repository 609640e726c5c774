"""An environment file gives a service the settings that its author meant, or is refused with the line."""

import os
import shlex
import subprocess
from pathlib import Path

import pytest

from common.domain.errors import BadSetting
from stage5_ops.base.environment_file import check_environment_file
from stage5_ops.hosting.systemd.scope import current_scope
from stage5_ops.hosting.systemd.units import Unit

GENERATOR = Path("/usr/lib/systemd/user-environment-generators/30-systemd-environment-d-generator")
"""This program of systemd prints what the parser of EnvironmentFile reads."""
MEANT = [
    (b"A=role=web\n", "role=web"),
    (b"  A = web  \r\n\r\n", "web"),
    (b"A='pass #1'\n", "pass #1"),
    (b"A=pass#1\n", "pass#1"),
    (b"A=#ops\n", "#ops"),
    (b"A=it's\n", "it's"),
    (b'A="it\'s \\"so\\""\n', 'it\'s "so"'),
    (b"A='one\ntwo=='\n", "one\ntwo=="),
    (b"A=one,\\\ntwo\n", "one,two"),
    (b"\xef\xbb\xbf# Notepad\r\nA=web\r\n", "web"),
    ("# 注释 it's\n; A='\nA=web\n".encode("gbk"), "web"),
]


@pytest.mark.parametrize("data", [data for data, _ in MEANT])
def test_a_file_that_systemd_reads_as_meant_is_accepted(tmp_path: Path, data: bytes) -> None:
    (tmp_path / "server.env").write_bytes(data + b"B=next")
    check_environment_file(tmp_path / "server.env")


@pytest.mark.long
@pytest.mark.needs("systemd-analyze")
@pytest.mark.parametrize(("data", "value"), MEANT)
def test_systemd_reads_the_accepted_files_as_meant(tmp_path: Path, data: bytes, value: str) -> None:
    (tmp_path / "environment.d").mkdir()
    (tmp_path / "environment.d" / "server.conf").write_bytes(data + b"B=next")
    printed = subprocess.check_output([GENERATOR], env={"XDG_CONFIG_HOME": str(tmp_path)}, text=True)
    read = dict(word.split("=", 1) for word in shlex.split(printed))
    assert (read["A"], read["B"]) == (value.replace("\n", "\\n"), "next")


@pytest.mark.parametrize(
    ("data", "message"),
    [
        (b"DTS_LABELS=role=geheim  # front end\n", "line 1: systemd takes the comment after DTS_LABELS"),
        (b"# one\r\nA='geheim' # chat\r\n", "line 2: systemd takes the comment after A"),
        (b"A= # geheim\n", "line 1: systemd takes the comment after A"),
        (b"\xef\xbb\xbfA=geheim\n", "line 1: systemd ignores a setting after a byte order mark"),
        (b"B=1\n\xef\xbb\xbfA=geheim\n", "line 2: systemd ignores a setting after a byte order mark"),
        ("A=geheim\n".encode("utf-16"), "is UTF-16"),
        (b"A='geheim\nB=1\n", "line 1: the quote in A is not closed"),
        (b"A='geheim\nB='1'\n", "line 1: the quote in A is not closed"),
        (b'A="geheim\nB=1"\n', "line 1: the quote in A is not closed"),
        (b"A='geheim\n# it's B\n", "line 1: the quote in A is not closed"),
        (b"A=geheim\\\nB=1\n", "line 1: the backslash after A"),
        (b"# C:\\\nA=geheim\n", "line 1: systemd can take the next line"),
        (b"export A=geheim\n", "line 1: systemd ignores a line with `export`"),
        (b"A='x\ny'\nB: geheim\n", "line 3: systemd ignores this line"),
        ("A＝geheim\n".encode(), "line 1: systemd ignores this line"),
        ("A=“geheim”\n".encode(), "line 1: systemd keeps the typographic quotes of A"),
        ("A=geheimé\n".encode("latin-1"), "line 1: the value of A is not UTF-8"),
    ],
)
def test_a_line_that_systemd_would_misread_is_refused_without_its_value(
    tmp_path: Path, data: bytes, message: str
) -> None:
    (tmp_path / "server.env").write_bytes(data)
    with pytest.raises(BadSetting, match=message) as refused:
        check_environment_file(tmp_path / "server.env")
    assert "geheim" not in str(refused.value)


@pytest.mark.long
def test_a_unit_checks_its_file_before_each_start(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(os, "geteuid", lambda: 1000)
    settings = tmp_path / "server.env"
    unit = Unit(current_scope(), "server", ("/bin/true",), tmp_path, settings)
    (check,) = (line.partition("=+")[2] for line in unit.text().splitlines() if line.startswith("ExecStartPre="))
    settings.write_text("DTS_LABELS=role=web\n")
    subprocess.run(shlex.split(check), check=True)

    settings.write_text("DTS_LABELS=role=web  # front end\n")
    refused = subprocess.run(shlex.split(check), capture_output=True, text=True, check=False)
    assert refused.returncode == 2
    assert f"{settings}, line 1" in refused.stderr
