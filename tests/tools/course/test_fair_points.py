"""Points come from a student's own sources, and the report shows who else has them."""

import csv
import json
import shutil
from collections.abc import Mapping
from pathlib import Path
from zipfile import ZipFile

import pytest
from click.testing import CliRunner

from dts_tools.cli.commands.learn import learn
from dts_tools.course import java, solution
from dts_tools.course.class_report.same_as import compare
from dts_tools.course.course import lessons, solutions_of
from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.own_work import require_own_work
from dts_tools.course.starters import begin, languages
from dts_tools.course.step_starters import copy_starters
from dts_tools.course.student_result import SameAs

OURS = solutions_of(1, 7)["agent"]
MODULE = "dts_tools.course.stage1.solutions.agent_7"
OWN = "".join(f"value_{number} = {number}\n" for number in range(40))


@pytest.fixture(autouse=True)
def _in_a_class(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.chdir(tmp_path)


def _student(name: str, command: str, files: Mapping[str, str] | None = None) -> Path:
    folder = Path(name)
    folder.mkdir()
    (folder / "learn.toml").write_text(f"agent = {json.dumps(command)}")
    for file, text in (files or {}).items():
        (folder / file).parent.mkdir(exist_ok=True)
        (folder / file).write_text(text, newline="")
    return folder


def _compare(*folders: Path) -> Mapping[Path, SameAs]:
    return compare({folder: [folder] for folder in folders})


@pytest.mark.parametrize(
    ("command", "files"),
    [
        (f"python -m {MODULE}", {}),
        (f"python {OURS}", {}),
        ("python ../dts/stage1_mvp/tiny_agent.py", {}),
        ("python -m stage1_mvp agent", {}),
        (f"python -c 'import {MODULE}'", {}),
        ("dts agent", {}),
        ("/opt/dts/bin/dts tiny 1", {}),
        ("'/home/ann/my projects/.venv/bin/dts' tiny 1", {}),
        ("dts learn 1.7 --solution | python", {}),
        ("python link.py", {}),
        ("python agent.py", {"agent.py": "import link"}),
        ("python agent.py", {"agent.py": f"from {MODULE} import *"}),
        ("python -m agent", {"agent.py": "import helper", "helper.py": f"import runpy; runpy.run_module('{MODULE}')"}),
        ("python agent.py", {"agent.py": "import subprocess; subprocess.run(['dts', 'agent'])"}),
        ("sh run.sh", {"run.sh": f"exec python {OURS}"}),
    ],
)
def test_a_program_of_dts_is_refused(command: str, files: Mapping[str, str]) -> None:
    ann = _student("ann", command, files)
    (ann / "link.py").symlink_to(OURS)
    with pytest.raises(BadFolder, match="which is a part of dts"):
        require_own_work(StudentFolder(ann))


@pytest.mark.parametrize(
    "jars", ["../bo/target/course.jar", "/srv/target/course.jar", "bo.jar", "bo.jar:target/course.jar", "'./*'"]
)
def test_a_jar_that_the_folder_does_not_build_is_refused(jars: str) -> None:
    ann = _student("ann", f"java -cp {jars} Agent", {"pom.xml": "", "bo.jar": ""})
    with pytest.raises(BadFolder, match="not built from the sources in this folder"):
        require_own_work(StudentFolder(ann))


@pytest.mark.parametrize("command", ["javac Main.java && java -cp .:bo.jar Agent", "java -cp './*' Main.java"])
def test_a_jar_with_a_program_is_no_library(command: str) -> None:
    ann = _student("ann", command, {"Main.java": ""})
    with ZipFile(ann / "jedis.jar", "w") as jar:
        jar.writestr("redis/clients/Jedis.class", "")
    require_own_work(StudentFolder(ann))
    with ZipFile(ann / "bo.jar", "w") as jar:
        jar.writestr("Agent.class", "")
    with pytest.raises(BadFolder, match="not built from the sources in this folder"):
        require_own_work(StudentFolder(ann))


@pytest.mark.parametrize(
    ("command", "files"),
    [
        ("python agent.py", {"agent.py": 'print("idea from stage1_mvp/agent/safety/fence.py")'}),
        (f"python agent.py  # like {MODULE}", {"agent.py": ""}),
        ("sh run.sh", {"run.sh": 'eval "$(dts env)"\ncat <<END\ndts learn 1.1   checks this agent\nEND'}),
        ("javac -cp jedis.jar *.java && java -cp jedis.jar:. Agent", {"Agent.java": ""}),
        ("./gradlew run", {"gradlew": "java -jar $APP_HOME/gradle/wrapper/gradle-wrapper.jar"}),
    ],
)
def test_honest_work_is_accepted(command: str, files: Mapping[str, str]) -> None:
    require_own_work(StudentFolder(_student("ann", command, files)))


def test_starters_saved_solutions_and_remarks_about_dts_are_accepted() -> None:
    remarks = '"""Like stage1_mvp/tiny_agent.py."""\n# see dts_tools\nprint("dts learn starts me")'
    folders = [_student("ann", "python agent.py", {"agent.py": remarks})]
    folders.append(_student("bo", "java -cp jedis.jar Agent.java", {"Agent.java": ""}))
    folders += [solution.save(step, Path.cwd()) for step in lessons()]
    for language in languages():
        begin(language, Path(language))
        folders.append(Path(language))
    for folder in folders:
        require_own_work(StudentFolder(folder))


@pytest.mark.long
def test_the_check_and_the_report_name_the_cause(monkeypatch: pytest.MonkeyPatch) -> None:
    ann = _student("ann", f"python -m {MODULE}")
    cause = f"learn.toml starts or imports {MODULE}, which is a part of dts"
    report = CliRunner().invoke(learn, "report ann --stage=1 --json --no-sandbox --lang=en")
    (row,) = json.loads(report.stdout)["students"]
    assert row["points"] == 0
    assert cause in row["mistake"]
    monkeypatch.chdir(ann)
    check = CliRunner().invoke(learn, "1.1 --json --lang=en")
    assert cause in json.loads(check.stdout)["mistake"]


def test_whitespace_comments_and_a_new_name_hide_no_copy() -> None:
    ann = _student("ann", "python agent.py", {"agent.py": OWN})
    disguised = '\ufeff# by Bo\r\n"""Homework 1."""\r\n' + OWN.replace("\n", "  # mine\r\n\r\n").replace(" = ", "=")
    bo = _student("bo", "python mine.py", {"mine.py": disguised})
    cy = _student("cy", "python agent.py", {"agent.py": solutions_of(1, 3)["agent"].read_text()})
    di = Path("di")
    java.write_solution(2, di)
    assert _compare(ann, bo, cy, di) == {
        ann: SameAs([], [bo]),
        bo: SameAs([], [ann]),
        cy: SameAs(["1.3"], []),
        di: SameAs(["2-java"], []),
    }


def test_a_saved_solution_counts_only_if_it_is_started() -> None:
    ann = _student("ann", "cd solution-1.7 && python agent.py")
    bo = _student("bo", "python agent.py", {"agent.py": OWN})
    for folder in (ann, bo):
        solution.save(lessons(1)[-1], folder)
    assert _compare(ann, bo) == {ann: SameAs(["1.7"], []), bo: SameAs([], [])}


def test_a_shared_library_is_no_copy() -> None:
    libraries = {"redis/client.py": OWN, "jedis.jar": OWN}
    folders = [_student(name, "java -cp jedis.jar Agent.java", libraries) for name in ("ann", "bo")]
    assert list(_compare(*folders).values()) == [SameAs([], [])] * 2


@pytest.mark.parametrize("comments", ["en", "zh-CN"])
@pytest.mark.parametrize("language", languages())
def test_unchanged_starters_are_no_copies(language: str, comments: str) -> None:
    ann = Path("ann")
    begin(language, ann, comments)
    for step in lessons():
        copy_starters(step, StudentFolder(ann), comments)
    bo = shutil.copytree(ann, Path("bo"))
    assert _compare(ann, bo) == {ann: SameAs([], []), bo: SameAs([], [])}


def test_a_file_that_everybody_has_counts_only_if_it_is_their_program() -> None:
    folders = [_student(name, "python agent.py", {"agent.py": OWN + name, "given.py": OWN}) for name in "abc"]
    assert _compare(*folders)[folders[0]].folders == []
    for folder in folders:
        (folder / "agent.py").write_text(OWN)
    assert _compare(*folders)[folders[0]].folders == folders[1:]


@pytest.mark.long
def test_all_forms_of_the_report_have_the_matches() -> None:
    for name in ("=1+1", "007"):
        _student(name, "true", {"agent.py": OWN})
    _student("cy", "true", {"agent.py": OURS.read_text()})

    def report(*words: str) -> list[str]:
        return (
            CliRunner()
            .invoke(learn, ["report", "=1+1", "007", "cy", "--stage=4", "--no-sandbox", *words])
            .stdout.splitlines()
        )

    assert [row[-1] for row in csv.reader(report("--csv", "--lang=en"))] == ["same as", "'007", "'=1+1", "solution 1.7"]
    assert [row.split("\t")[-1] for row in report("--lang=zh-CN")] == ["007", "=1+1", "参考解答 1.7"]
    assert json.loads("".join(report("--json")))["students"][0]["sameAs"] == {"solutions": [], "folders": ["007"]}
