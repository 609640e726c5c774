"""`dts learn` as a student uses it."""

import json
import os
import signal
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest

from dts_tools.course.course import solutions_of
from dts_tools.course.stage5.broken import OPEN
from dts_tools.lab.home import Home
from dts_tools.lab.processes import command_line_of
from dts_tools.lab.until import until
from tests.tools.course.folders import keep
from tests.tools.demo.terminal.conftest import Dts, place
from tests.tools.demo.terminal.screen import Screen

pytestmark = pytest.mark.long

IN_SH = """
redis() { redis-cli -u "$DTS_REDIS_URL" --raw "$@"; }
field() { python3 -c 'import json, sys; print(json.loads(sys.argv[1])[sys.argv[2]])' "$message" "$1"; }
while message=$(redis BRPOP queue:tasks 0 | tail -n +2); do
    key=task:$(field taskId)
    redis HSET "$key" status RUNNING
    output=$(sh -c "$(field content)" 2>&1)
    code=$?
    [ $code = 0 ] && status=SUCCESS || status=FAILED
    redis HSET "$key" status $status exitCode $code result "$output"
done
"""


@pytest.fixture
def dts(tmp_path: Path, binary_of: Callable[[str], Path], monkeypatch: pytest.MonkeyPatch) -> Iterator[Dts]:
    """The command in an empty folder of a student."""
    binary_of("embedded")
    (tmp_path / "student").mkdir()
    monkeypatch.chdir(tmp_path / "student")
    with place(tmp_path) as here:
        yield here


def test_an_empty_folder_is_told_how_to_begin(dts: Dts) -> None:
    ended = dts("learn")
    assert ended.returncode == 2
    assert "dts learn start" in ended.stdout
    assert "Write an agent" in ended.stdout


def test_an_agent_in_sh_passes_although_its_shell_trims_the_output(dts: Dts, binary_of: Callable[[str], Path]) -> None:
    binary_of("real")
    dts("learn", "start", "sh")
    Path("agent.sh").write_text(IN_SH)
    for step in ("1.1", "1.2"):
        assert f"{step} is done" in dts("learn").stdout


def test_starting_again_changes_no_file(dts: Dts) -> None:
    Path("agent.py").write_text("mine")
    assert "agent.py is there already" in dts("learn", "start").stdout
    assert Path("agent.py").read_text() == "mine"


def test_a_step_that_is_done_is_kept_and_the_next_one_follows(dts: Dts) -> None:
    _solve(2)
    Path(".learn.json").write_text('{"passed": ["1.1"]}')
    ended = dts("learn")
    assert ended.returncode == 0, ended.stdout
    assert "1.2 is done." in ended.stdout
    assert ended.stdout.endswith("\n  dts learn 1.3\n")
    assert "1.3  A message that makes no sense" in ended.stdout
    assert json.loads(Path(".learn.json").read_text()) == {"passed": ["1.1", "1.2"], "stage": 1}
    assert dts("learn", "1.3", "--solution").returncode == 0
    assert "redis.brpop" in dts("learn", "1.1", "--solution").stdout


@pytest.mark.timed
def test_the_end_of_a_stage_says_where_the_copy_is(dts: Dts) -> None:
    _solve(7)
    assert "A copy of your programs is in passed/stage-1." in dts("learn", "1").stdout.partition("1.7 is done.")[2]


def test_a_step_that_breaks_an_earlier_one_is_not_done(dts: Dts) -> None:
    _solve(4, "redis.lpush", "print")
    Path(".learn.json").write_text('{"passed": ["1.1", "1.2", "1.3"]}')
    ended = dts("learn")
    assert ended.returncode == 1
    assert "1.3  A message that makes no sense" in ended.stdout
    assert json.loads(Path(".learn.json").read_text()) == {"passed": ["1.1", "1.2"], "stage": 1}


def test_a_step_can_be_solved_before_the_earlier_ones(dts: Dts) -> None:
    _solve(4, "redis.lpush", "print")
    ended = dts("learn", "1.4")
    assert ended.returncode == 0, ended.stdout
    assert json.loads(Path(".learn.json").read_text()) == {"passed": ["1.4"], "stage": 1}


@pytest.mark.parametrize("text", ["agent = python", "agent = 7", "agnt = 'x'", "agent = ' '"])
def test_a_learn_toml_that_makes_no_sense_is_named(dts: Dts, text: str) -> None:
    Path("learn.toml").write_text(text)
    ended = dts("learn")
    assert ended.returncode == 2
    assert "learn.toml" in ended.stderr


def test_a_program_that_can_t_start_is_shown_with_what_it_printed(dts: Dts) -> None:
    Path("learn.toml").write_text('agent = "python nowhere.py"')
    ended = dts("learn")
    assert ended.returncode == 1
    assert "agent-1 has ended with exit code 2." in ended.stdout
    assert "No such file" in ended.stdout


def test_colours_in_what_a_program_printed_are_left_out(dts: Dts) -> None:
    Path("agent.py").write_text(r'raise SystemExit("\x1b[31mWARNING\x1b[0m: no Redis")')
    Path("learn.toml").write_text('agent = "python agent.py"')
    assert "  WARNING: no Redis" in dts("learn").stdout


def test_a_traceback_shows_the_line_in_the_program_and_not_those_in_a_library(dts: Dts) -> None:
    Path("agent.py").write_text("import json\njson.loads('half a messa')")
    Path("learn.toml").write_text('agent = "python agent.py"')
    printed = dts("learn").stdout
    assert "json.loads('half a messa')" in printed
    assert "JSONDecodeError" in printed
    assert "decoder.py" not in printed


@pytest.mark.parametrize("words", [("9.9",), ("start", "cobol"), ("1.1", "x")])
def test_what_there_is_not_is_refused(dts: Dts, words: tuple[str, ...]) -> None:
    assert dts("learn", *words).returncode == 2


def test_ctrl_c_leaves_nothing_also_of_a_program_that_refuses_to_end(dts: Dts) -> None:
    program = "import signal, time\nfor s in (1, 2, 15): signal.signal(s, signal.SIG_IGN)\ntime.sleep(99)"
    Path("agent.py").write_text(program)
    Path("learn.toml").write_text('agent = "python agent.py"')
    running = dts.start("learn")
    until(lambda: any("agent.py" in " ".join(command_line_of(one.pid)) for one in dts.processes()), 80)
    running.send_signal(signal.SIGINT)
    assert running.wait(80) == 130
    running.communicate()
    dts.leaves_nothing()


def test_a_class_is_reported_as_a_table(dts: Dts) -> None:
    for name, solution in (("ann", 1), ("bo", 0)):
        Path(name).mkdir()
        os.chdir(name)
        if solution:
            _solve(solution)
        os.chdir("..")
    ended = dts("learn", "report", "ann", "bo", "--stage=1", "--json", "--no-sandbox")
    ann, bo = json.loads(ended.stdout)["students"]
    assert (ann["passed"], ann["mistake"][:4]) == (["1.1"], "1.2:")
    assert (bo["passed"], "learn.toml" in bo["mistake"]) == ([], True)


def test_a_student_who_has_changed_an_agent_for_the_next_stage_keeps_the_steps_before(dts: Dts) -> None:
    _solve(2)
    assert "A copy of your programs is in passed/stage-1." in dts("learn").stdout
    assert "1.2 is done." in dts("learn").stdout
    _solve(1)
    assert "A copy" not in dts("learn", "1.1").stdout
    _solve(1, stage=2)
    (found,) = json.loads(dts("learn", "report", "--stage=1", "--json", "--no-sandbox").stdout)["students"]
    assert found["passed"] == ["1.1", "1.2"]


@pytest.mark.timed
def test_a_student_who_has_begun_the_service_keeps_the_steps_before(dts: Dts, binary_of: Callable[[str], Path]) -> None:
    binary_of("real")
    dts("learn", "4.4", "--save")
    os.chdir("solution-4.4")
    keep(Path(), 4, 4)
    dts("learn", "start", "4.5")
    Path("api.py").write_text("import a_client_that_is_not_written_yet")
    (found,) = json.loads(dts("learn", "report", "--json", "--no-sandbox").stdout)["students"]
    assert found["passed"] == ["4.1", "4.2", "4.3", "4.4"]


def test_a_step_without_a_program_still_shows_its_task(dts: Dts) -> None:
    Path("learn.toml").write_text('agent = "python agent.py"')
    ended = dts("learn", "2.2")
    assert (ended.returncode, "Write a scheduler." in ended.stdout) == (2, True)


@pytest.mark.timed
def test_a_person_finds_out_what_is_broken(dts: Dts) -> None:
    Path("learn.toml").write_text('agent = "python agent.py"')
    assert dts("learn", "5.1", "label", "gpu").returncode == 2
    asking = dts.start("learn", "5.1", "--seed", "5")
    question = Home(dts.home).data / OPEN
    until(lambda: question.exists() and question.read_text(), 60)
    assert dts("learn", "5.1", "label", "gpu").returncode == 1
    assert dts("learn", "5.1", *question.read_text().split()).returncode == 0
    assert "5.1 is done." in asking.communicate(timeout=60)[0]
    assert json.loads(Path(".learn.json").read_text()) == {"passed": ["5.1"], "stage": 5}
    assert not dts.left_behind()


def test_the_damage_of_a_step_is_shown_before_its_task(dts: Dts) -> None:
    ended = dts("learn", "1.1", "--show")
    assert ended.returncode == 0, ended.stdout + ended.stderr
    assert "Your task" in ended.stdout
    assert not dts.left_behind()


def test_the_damage_waits_until_people_have_guessed_it(dts: Dts) -> None:
    with Screen(["learn", "1.1", "--show"], dts.environment()) as screen:
        screen.shows("What will happen?")
        screen.shows("any key")
        screen.press(" ")
        screen.shows("LLEN queue:tasks")
        assert screen.ends() == 0


def test_a_student_who_is_stuck_at_the_first_mistake_is_led_to_a_solution_that_passes(dts: Dts) -> None:
    assert "Take a task and run it" in dts("learn", "start").stdout
    mine = Path("agent.py").read_text()
    Path(".learn.json").write_text('{"passed": [], "failed": {"1.1": 1}}')
    ended = dts("learn")
    assert ended.returncode == 1
    assert "✓ Your agent took the task and ran its command." in ended.stdout
    assert "✗ The command ran, but its hash does not have the status and the output." in ended.stdout
    assert "redis-cli -p $REDISCLI_PORT LPUSH queue:tasks" in ended.stdout
    assert "expected  status=SUCCESS" in ended.stdout
    assert "--save" not in ended.stdout
    assert not dts.left_behind()
    assert "dts learn 1.1 --save" in dts("learn").stdout
    assert "cd solution-1.1 && dts learn 1.1" in dts("learn", "1.1", "--save").stdout
    assert Path("agent.py").read_text() == mine
    os.chdir("solution-1.1")
    assert "1.1 is done." in dts("learn", "1.1").stdout


def _solve(number: int, old: str = "", new: str = "", stage: int = 1) -> None:
    """Put our solution of a step into the current folder, with a part replaced."""
    program = solutions_of(stage, number)["agent"].read_text()
    Path("agent.py").write_text(program.replace(old, new) if old else program)
    Path("learn.toml").write_text('agent = "python agent.py"')
