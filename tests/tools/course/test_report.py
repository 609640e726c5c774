"""`dts learn report` as an instructor uses it."""

import csv
import json
import socket
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.commands.learn import learn

pytestmark = pytest.mark.long

LOOKS_AROUND = """
import os, socket
open("built", "w").close()
assert not os.path.exists({other!r}) and not os.access({own!r}, os.W_OK) and "GRADES_KEY" not in os.environ
assert socket.socket().connect_ex({server!r})
"""


@pytest.fixture(autouse=True)
def _in_a_class(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def _student(name: str, command: str = "true", passed: tuple[str, ...] = ()) -> Path:
    folder = Path(name).absolute()
    folder.mkdir()
    (folder / "learn.toml").write_text(f"agent = '{command}'")
    (folder / ".learn.json").write_text(json.dumps({"passed": passed}))
    return folder


def _report(*words: str) -> tuple[int, str, str]:
    ended = CliRunner().invoke(learn, ["report", "--lang=en", *words], catch_exceptions=False)
    return ended.exit_code, ended.stdout, ended.stderr


def _rows(text: str) -> list[list[str]]:
    return list(csv.reader(text.removeprefix("\ufeff").splitlines()))


def test_only_the_chosen_stages_give_points() -> None:
    _student("ann", passed=("1.1", "1.2", "2.1", "5.1"))
    assert _rows(_report("ann", "--stage=5", "--stage=1", "--stage=1", "--csv", "--no-sandbox")[1]) == [
        ["folder", "points", "possible", "stage 1", "stage 5", "recorded", "mistake"],
        ["ann", "3", "11", "2", "1", "3", ""],
    ]


def test_names_stay_text_in_a_spreadsheet() -> None:
    changed, kept = ["=1+1", " +x", "-x", "@x", "007", "1e5", "may-2", "TRUE"], ["王芳", 'a, "b"', "class/007", "mary"]
    rows = _rows(_report("--csv", "--no-sandbox", "--", *changed, *kept, "a;=1", "a\n=1")[1])
    assert [row[0] for row in rows[1:]] == [*(f"'{name}" for name in changed), *kept, "a;'=1", "a\\n=1"]


@pytest.mark.parametrize("words", ["report --stage 6", "report --csv --json", "report 2", "1.1 --sandbox"])
def test_options_that_do_not_fit_are_refused(words: str) -> None:
    assert CliRunner().invoke(learn, words).exit_code == 2


def test_a_missing_sandbox_is_a_warning_unless_it_is_required(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PATH", "/nowhere")
    code, printed, notes = _report("--json")
    assert (code, json.loads(printed)["sandbox"], "all your rights" in notes) == (0, False, True)
    code, printed, notes = _report("--sandbox")
    assert (code, printed, "apt install bubblewrap" in notes) == (2, "", True)


@pytest.mark.needs("bwrap", "user namespaces")
def test_a_program_reaches_only_a_copy_of_its_folder(monkeypatch: pytest.MonkeyPatch) -> None:
    ann, bo = _student("ann", "python agent.py"), Path("bo").absolute()
    bo.mkdir()
    (bo / "agent.py").touch()
    monkeypatch.setenv("GRADES_KEY", "x")
    monkeypatch.setenv("DTS_SANDBOX_SHOW", str(ann.parent))
    with socket.create_server(("127.0.0.1", 0)) as server:
        (ann / "agent.py").write_text(
            LOOKS_AROUND.format(other=f"{bo}/agent.py", own=str(ann), server=server.getsockname())
        )
        inside = _report("ann", "bo")[1]
        assert "1.1: agent-1 ended right after" in inside
        assert not (ann / "built").exists()
        assert "1.1: agent-1 ended with an error" in _report("ann", "--no-sandbox")[1]


@pytest.mark.needs("bwrap", "user namespaces")
def test_a_check_that_breaks_off_gives_no_points_and_the_others_go_on() -> None:
    _student("ann", "kill -9 $PPID")
    _student("bo", passed=("1.1", "2.1"))
    code, printed, _ = _report("ann", "bo", "--stage=1", "--csv", "--sandbox")
    _, ann, bo = _rows(printed)
    assert (code, ann[1], bo[1]) == (5, "", "1")
    assert ann[-1].startswith("not checked: exit code 137")
