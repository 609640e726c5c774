"""Every step has a solution for a student who is stuck."""

from io import StringIO
from pathlib import Path

import pytest
from rich.console import Console

from dts_tools.course.course import lesson, lessons
from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.solution import changes, save
from dts_tools.course.terminal.course import CourseSession


def test_each_step_has_a_program_for_each_role_and_changes_one() -> None:
    for one in lessons():
        assert one.solution().keys() >= one.step.roles, one
        assert one.step.answer or any(text for _, text in changes(one).values()), one


def test_a_diff_begins_at_the_last_step_that_the_student_has_solved() -> None:
    before = {role: str(step) for role, (step, _) in changes(lesson("5.2")).items()}
    assert (before["api"], before["service"], before["scheduler"]) == ("4.6", "4.6", "3.6")
    assert changes(lesson("4.1"))["api"] == (None, lesson("4.1").solution()["api"].read_text())
    assert '+    task.setdefault("requestId"' in changes(lesson("4.6"))["api"][1]


def test_a_saved_solution_replaces_no_file(tmp_path: Path) -> None:
    folder = save(lesson("4.6"), tmp_path)
    assert StudentFolder(folder).commands() == {"api": "python api.py", "service": "python service.py"}
    (folder / "api.py").write_text("mine")
    with pytest.raises(BadFolder, match="is there already"):
        save(lesson("4.6"), tmp_path)
    assert (folder / "api.py").read_text() == "mine"


@pytest.mark.parametrize("language", ["en", "zh-CN"])
def test_the_hint_leads_to_the_solution_also_of_a_step_without_a_program(tmp_path: Path, language: str) -> None:
    output = StringIO()
    course = CourseSession(StudentFolder(tmp_path), Console(file=output, width=200), language)
    course.hint(lesson("5.1"))
    assert "dts learn 5.1 --solution" in output.getvalue()
    course.solution(lesson("5.1"), "save")
    assert "dts agent list" in output.getvalue()
    assert not list(tmp_path.iterdir())


def test_failures_are_counted_until_the_step_passes(tmp_path: Path) -> None:
    folder, one = StudentFolder(tmp_path), lesson("1.2")
    (tmp_path / ".learn.json").write_text('{"passed": ["1.1"]}')
    assert [folder.note_failure(one), folder.note_failure(one)] == [1, 2]
    folder.note(one, passed=True)
    assert (folder.note_failure(one), folder.passed()) == (1, ["1.1", "1.2"])


def test_the_first_steps_of_stage_4_need_zookeeper_only_with_a_service() -> None:
    assert lesson("4.1").servers_for({"api"}) == ("redis",)
    assert lesson("4.1").servers_for({"api", "service"}) == lesson("4.5").servers == ("redis", "zookeeper")
    assert lesson("1.1").servers_for({"agent", "service"}) == ("redis",)
