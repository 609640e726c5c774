"""The copies that `dts learn` keeps of programs that have passed."""

import subprocess
import sys
from pathlib import Path

import pytest
from click.testing import CliRunner

from dts_tools.cli.commands.learn import learn
from dts_tools.course.copies import copies_of, snapshot_of
from dts_tools.course.folder import BadFolder, StudentFolder


def _write(folder: Path, *names: str, text: str = "") -> None:
    for name in names:
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text)


def _keep(folder: Path, program: str, *steps: str) -> None:
    _write(folder, "learn.toml", text='agent = "out/debug/agent"')
    _write(folder, "agent.py", text=program)
    with snapshot_of(StudentFolder(folder)) as snapshot:
        snapshot.keep(1, steps)


def _kept(folder: Path) -> dict[str, str]:
    return {path.name: (path / "agent.py").read_text() for path in (folder / "passed").glob("stage-*")}


def test_a_copy_has_the_programs_but_no_libraries_caches_or_other_copies(tmp_path: Path) -> None:
    _write(tmp_path, ".git/HEAD", ".learn.json", "env/pyvenv.cfg", "node_modules/x.js", "__pycache__/x.pyc")
    _write(tmp_path, "solution-1.2/learn.toml", "out/CACHEDIR.TAG", "out/debug/x.o", "out/debug/agent", "target/a.jar")
    _keep(tmp_path, "first", "1.1")
    _keep(tmp_path, "second", "1.1", "1.2")
    (copy,) = copies_of(tmp_path, 1)
    files = {str(path.relative_to(copy.path)) for path in copy.path.rglob("*") if path.is_file()}
    assert files == {"agent.py", "learn.toml", "out/debug/agent", "target/a.jar", "passed-steps.txt"}


@pytest.mark.long
@pytest.mark.needs("git")
def test_git_keeps_a_built_program_of_a_copy_but_no_output_of_maven(tmp_path: Path) -> None:
    _write(tmp_path, ".gitignore", text="target/\n*.jar\n.env\n")
    _write(tmp_path, ".env")
    _write(tmp_path, "target/agent", "api/pom.xml", "api/target/api.jar")
    _keep(tmp_path, "first", "1.1")
    subprocess.run(["git", "init", "--quiet"], cwd=tmp_path, check=True)
    files = subprocess.check_output(["git", "ls-files", "--others", "--exclude-standard"], cwd=tmp_path, text=True)
    assert [file for file in files.split() if "target" in file] == ["passed/stage-1/target/agent"]
    assert ".env" not in files


@pytest.mark.long
@pytest.mark.parametrize("made_by_0_24", [False, True])
def test_pytest_runs_only_the_students_own_tests(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, made_by_0_24: bool
) -> None:
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("PYTEST_DISABLE_PLUGIN_AUTOLOAD", "1")
    _write(tmp_path, "conftest.py", text="PORT = 1")
    _write(tmp_path, "test_agent.py", text="from conftest import PORT\ndef test_port(): assert PORT == 1")
    _keep(tmp_path, "first", "1.1")
    if made_by_0_24:
        for file in tmp_path.glob("passed/*.py"):
            file.unlink()
        assert CliRunner().invoke(learn, ["start", "2"]).exit_code == 0
    ended = subprocess.run([sys.executable, "-m", "pytest", "-q"], capture_output=True, text=True, check=False)
    assert ended.stdout.splitlines()[-1].startswith("1 passed in"), ended.stdout


def test_only_a_version_that_passes_all_steps_of_a_copy_replaces_it(tmp_path: Path) -> None:
    _keep(tmp_path, "good", "1.1", "1.2")
    _keep(tmp_path, "worse", "1.1")
    assert _kept(tmp_path) == {"stage-1": "good"}
    _keep(tmp_path, "other", "1.3", "1.4", "1.5")
    assert _kept(tmp_path) == {"stage-1": "good", "stage-1-2": "other"}
    _keep(tmp_path, "best", "1.1", "1.2", "1.3", "1.4", "1.5")
    assert _kept(tmp_path) == {"stage-1": "best"}


@pytest.mark.long
@pytest.mark.parametrize("start", ["2", "2.1"])
def test_work_of_an_earlier_release_is_copied_once_and_never_replaced(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, start: str
) -> None:
    monkeypatch.chdir(tmp_path)
    _write(tmp_path, "learn.toml", text='agent = "python agent.py"')
    _write(tmp_path, ".learn.json", text='{"passed": ["1.1", "1.2", "1.3"]}')
    _write(tmp_path, "agent.py", text="good")
    assert "copied to passed/stage-1" in CliRunner().invoke(learn, ["start", start, "--lang=en"]).output
    _keep(tmp_path, "worse", "1.1", "1.2")
    assert "copied" not in CliRunner().invoke(learn, ["start", start, "--lang=en"]).output
    assert _kept(tmp_path) == {"stage-1": "good", "stage-1-2": "worse"}


def test_an_edit_during_the_check_spoils_no_copy(tmp_path: Path) -> None:
    _keep(tmp_path, "first", "1.1")
    _write(tmp_path, "agent.py", text="second")
    with snapshot_of(StudentFolder(tmp_path)) as snapshot:
        _write(tmp_path, "agent.py", text="half of the third")
        snapshot.keep(1, ["1.1", "1.2"])
    assert _kept(tmp_path) == {"stage-1": "first", "stage-1-2": "second"}


def test_a_folder_that_is_too_large_names_the_file_and_keeps_its_old_copy(tmp_path: Path) -> None:
    _keep(tmp_path, "first", "1.1")
    with (tmp_path / "film.mp4").open("wb") as film:
        film.truncate(201_000_000)
    with pytest.raises(BadFolder, match=r"more than 200 MB .* film\.mp4"):
        _keep(tmp_path, "second", "1.1", "1.2")
    assert _kept(tmp_path) == {"stage-1": "first"}
