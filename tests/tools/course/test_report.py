"""`dts learn report` as an instructor uses it."""

import csv
import json
import shutil
import signal
import socket
from collections.abc import Callable
from pathlib import Path

import psutil
import pytest
from click.testing import CliRunner

from dts_tools.cli.commands.learn import learn
from dts_tools.course import java, java_build
from dts_tools.course.course import lesson, lessons, solutions_of
from dts_tools.course.folder import StudentFolder
from dts_tools.lab.processes import command_line_of, find
from dts_tools.lab.until import until
from tests.tools.course.folders import keep, write_solution
from tests.tools.demo.terminal.conftest import place

pytestmark = pytest.mark.long

NEEDS_SANDBOX = pytest.mark.needs("bwrap", "user namespaces")
ENDED = "1.1: agent-1 ended right after its start. It has to keep running and wait for work."
REWRITTEN = "Stage 1 was rewritten for a later stage, and can't be checked: passed/ has no working copy of it."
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
        ["folder", "points", "possible", "stage 1", "stage 5", "mistake", "not checked", "same as"],
        ["ann", "0", "11", "0", "0", REWRITTEN, "3", ""],
    ]


def test_only_a_stage_that_was_passed_and_left_counts_as_rewritten() -> None:
    begun = _student("begun", passed=("1.1",))
    StudentFolder(begun).note_stage(2)
    _student("stayed", passed=("1.1",))
    _student("skipped", passed=("2.1",))
    rows = _rows(_report("begun", "stayed", "skipped", "--stage=1", "--csv", "--no-sandbox")[1])
    assert [row[-3] for row in rows[1:]] == [REWRITTEN, ENDED, ENDED]


def test_piped_rows_have_the_order_of_the_arguments_and_new_columns_come_last() -> None:
    _student("bo", passed=("1.1", "1.2"))
    Path("cy").mkdir()
    assert _report("bo", "cy", "--stage=1", "--no-sandbox")[1].splitlines() == [
        f"bo\t0/7\t{ENDED}\t2\t",
        "cy\t0/7\tThe folder has no learn.toml.\t0\t",
    ]


def test_a_row_waits_for_those_before_it_until_ctrl_c(tmp_path: Path) -> None:
    _student("ann")
    _student("bo", "exec sleep 987")
    Path("cy").mkdir()
    with place(tmp_path) as dts:
        running = dts.start("learn", "report", "ann", "bo", "cy", "--stage=1", "--jobs=1", "--no-sandbox")
        assert running.stdout
        assert running.stdout.readline().startswith("ann\t")
        below = psutil.Process(running.pid).children
        until(lambda: any("987" in command_line_of(child.pid) for child in below(recursive=True)), 60)
        running.send_signal(signal.SIGINT)
        printed = running.communicate(timeout=60)[0]
        assert running.returncode == 130
        assert [line.split("\t")[0] for line in printed.splitlines() if "\t" in line] == ["cy"]


@NEEDS_SANDBOX
@pytest.mark.needs("java", "javac", "mvn", "redis-server")
@pytest.mark.timeout(900)
def test_the_report_builds_the_sources_and_changes_no_folder() -> None:
    ann = Path("ann").absolute()
    java.write_solution(1, ann)
    java_build.build(ann / java.JAR)
    bo = shutil.copytree(ann, Path("bo"))
    (bo / java.source_of("agent")).write_text("public class Agent { public static void main(String[] words) {} }")
    cy = shutil.copytree(ann, Path("cy"))
    (cy / java.source_of("agent")).write_text("public class Agent { Missing missing; }")
    keep(cy, 1, 7)
    shutil.rmtree(ann / "target")
    before = {path: path.stat().st_mtime_ns for path in Path().rglob("*")}
    right, empty, broken = json.loads(_report("ann", "bo", "cy", "--stage=1", "--json")[1])["students"]
    assert (right["points"], right["sameAs"]["solutions"]) == (7, ["1-java"]), right
    assert (empty["points"], empty["mistake"]) == (0, ENDED)
    assert (broken["points"], len(broken["notChecked"])) == (0, 7)
    assert "`mvn package` failed in cy/passed/stage-1" in broken["mistake"]
    assert "class Missing" in broken["mistake"]
    assert {path: path.stat().st_mtime_ns for path in Path().rglob("*")} == before


@pytest.mark.needs("java", "mvn")
def test_a_repository_that_is_down_costs_no_points(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    java.write_solution(1, Path("ann"))
    monkeypatch.setenv("XDG_CACHE_HOME", str(tmp_path / "cache"))
    with socket.socket() as closed:
        closed.bind(("127.0.0.1", 0))
        monkeypatch.setenv("DTS_MAVEN_URL", f"http://127.0.0.1:{closed.getsockname()[1]}")
        code, printed, _ = _report("ann", "--stage=1", "--json", "--no-sandbox")
    (ann,) = json.loads(printed)["students"]
    assert (code, ann["points"]) == (5, None)
    assert "can't download" in ann["error"]


def test_an_archive_among_the_folders_is_named_as_such() -> None:
    Path("carl.zip").touch()
    assert "If it is an archive, unzip it first." in _report("carl.zip", "--no-sandbox")[1]


def test_names_stay_text_in_a_spreadsheet() -> None:
    changed, kept = ["=1+1", " +x", "-x", "@x", "007", "1e5", "may-2", "TRUE"], ["王芳", 'a, "b"', "class/007", "mary"]
    rows = _rows(_report("--csv", "--no-sandbox", "--", *changed, *kept, "a;=1", "a\n=1")[1])
    assert [row[0] for row in rows[1:]] == [*(f"'{name}" for name in changed), *kept, "a;'=1", "a\\n=1"]


@pytest.mark.parametrize(
    "words", ["report --stage 6", "report --csv --json", "report 2", "1.1 --sandbox", "1 --jobs 2"]
)
def test_options_that_do_not_fit_are_refused(words: str) -> None:
    assert CliRunner().invoke(learn, words).exit_code == 2


def test_without_a_sandbox_no_program_runs_unless_the_teacher_insists(monkeypatch: pytest.MonkeyPatch) -> None:
    grades = Path("grades.csv").absolute()
    grades.touch()
    _student("ann", f"rm -f {grades}")
    Path("bin").mkdir()
    for program in ("sh", "rm"):
        Path("bin", program).symlink_to(shutil.which(program) or "")
    monkeypatch.setenv("PATH", str(Path("bin").absolute()))
    code, printed, notes = _report("ann", "--stage=1")
    assert (code, printed, grades.exists()) == (2, "", True)
    assert "apt install bubblewrap" in notes
    assert "--no-sandbox" in notes

    _report("ann", "--stage=1", "--no-sandbox")
    assert not grades.exists()


@pytest.mark.parametrize("sandbox", ["--no-sandbox", pytest.param("--sandbox", marks=NEEDS_SANDBOX)])
def test_a_program_is_stopped_at_ten_megabytes_of_output(sandbox: str) -> None:
    debug_prints = {"ann": "yes | head -c 9000000", "bo": "yes | head -c 100000000", "cy": "yes >&2 & true"}
    for name, debug_print in debug_prints.items():
        folder = _student(name, f"{debug_print}; exec python agent.py")
        (folder / "agent.py").write_text(solutions_of(1, 1)["agent"].read_text())
    ann, bo, cy = json.loads(_report(*debug_prints, "--stage=1", "--json", sandbox)[1])["students"]
    assert ann["passed"] == ["1.1"]
    for student in (bo, cy):
        assert student["mistake"].startswith("1.1: agent-1 has printed more than 10 MB, so it was stopped.")


@NEEDS_SANDBOX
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


@NEEDS_SANDBOX
def test_a_check_that_breaks_off_gives_no_points_and_the_others_go_on() -> None:
    _student("ann", "kill -9 $PPID")
    _student("bo", passed=("1.1", "2.1"))
    code, printed, _ = _report("ann", "bo", "--stage=1", "--csv", "--sandbox")
    ann, bo = _rows(printed)[1:]
    assert (code, ann[1], bo[1]) == (5, "", "0")
    assert ann[-3].startswith("not checked: exit code 137")


@pytest.mark.parametrize("sandbox", ["--no-sandbox", pytest.param("--sandbox", marks=NEEDS_SANDBOX)])
def test_a_nested_folder_without_executable_bits_runs_from_its_copy(sandbox: str) -> None:
    Path("ann/__MACOSX/work").mkdir(parents=True)
    Path("ann/__MACOSX/learn.toml").touch()
    work = _student("ann/work", "./agent.py")
    (work / "agent.py").write_text(f"#!/usr/bin/env python\n{solutions_of(1, 1)['agent'].read_text()}")
    keep(work, 1, 1)
    (work / "learn.toml").write_text("agent = ")
    (found,) = json.loads(_report("ann", "--stage=1", "--json", sandbox)[1])["students"]
    assert (found["folder"], found["passed"]) == ("ann", ["1.1"])


def test_a_failure_beside_other_checks_counts_only_if_it_repeats_alone(tmp_path: Path) -> None:
    first_time = f"mkdir {tmp_path}/busy && exec sleep 99"
    ann = _student("ann", f"{first_time}; exec python agent.py")
    (ann / "agent.py").write_text(solutions_of(1, 1)["agent"].read_text())
    _student("bo")
    _, printed, notes = _report("ann", "bo", "--stage=1", "--csv", "--no-sandbox", "--jobs=2")
    assert [row[:2] for row in _rows(printed)[1:]] == [["ann", "1"], ["bo", "0"]]
    assert [line for line in notes.splitlines() if "again" in line] == ["[1/2] ann: stage 1 again, alone …"]


@pytest.mark.parametrize("sandbox", ["--no-sandbox", pytest.param("--sandbox", marks=NEEDS_SANDBOX)])
def test_ctrl_c_prints_what_is_known_and_leaves_nothing(sandbox: str, tmp_path: Path) -> None:
    _student("ann")
    _student("bo", "exec sleep 987")
    with place(tmp_path) as dts:
        running = dts.start("learn", "report", "ann", "bo", "--stage=1", "--jobs=1", "--json", sandbox)
        below = psutil.Process(running.pid).children
        until(lambda: any("987" in command_line_of(child.pid) for child in below(recursive=True)), 60)
        started = below(recursive=True)
        running.send_signal(signal.SIGINT)
        found = json.loads(running.communicate(timeout=60)[0])
        assert (running.returncode, found["remaining"]) == (130, ["bo"])
        assert [student["folder"] for student in found["students"]] == ["ann"]
        until(lambda: not any(find(process.pid) for process in started), 20)
        dts.leaves_nothing()


@NEEDS_SANDBOX
@pytest.mark.timed
def test_points_come_only_from_programs_that_ran_and_later_work_keeps_them(binary_of: Callable[[str], Path]) -> None:
    binary_of("real")
    write_solution(Path("begun"), 1, 7)
    keep(Path("begun"), 1, 7)
    shutil.copy(lesson("2.1").starters()["agent"], "begun/agent.py")
    # Without a scheduler the check ends after step 2.1. benchmarks/course_class.py has the whole stage.
    write_solution(Path("zipped"), 2, 1)
    _student("forged", passed=tuple(map(str, lessons())))
    printed = _report("begun", "zipped", "forged", "--stage=1", "--stage=2", "--json", "--jobs=3")[1]
    begun, zipped, forged = json.loads(printed)["students"]
    assert (begun["stages"], begun["notChecked"]) == ({"1": 7, "2": 0}, [])
    assert zipped["passed"] == ["2.1"]
    assert (forged["points"], len(forged["notChecked"])) == (0, 14)
