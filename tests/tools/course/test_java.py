"""A student who writes Java gets Java, and is judged by the current sources."""

import json
import os
import shutil
import zipfile
from pathlib import Path

import pytest
from click.testing import CliRunner, Result

from dts_tools.cli.root import root
from dts_tools.course import java, java_build
from dts_tools.course.folder import StudentFolder
from tests.tools.course.folders import keep

pytestmark = pytest.mark.long

AGENT = Path("src/main/java/Agent.java")


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StudentFolder:
    monkeypatch.chdir(tmp_path)
    return StudentFolder(tmp_path)


def test_the_starter_names_the_library_of_each_stage() -> None:
    printed = _printed("start", "java")
    for library in ("Jedis", "Curator", "kafka-clients", "Spring Boot", "Micrometer"):
        assert library in printed
    AGENT.write_text("mine")
    assert "src/main/java/Agent.java is there already" in _printed("start", "java")
    assert AGENT.read_text() == "mine"


def test_a_student_who_began_in_python_is_told_how_to_start_the_java_agent() -> None:
    _printed("start")
    assert "does not start the Java agent yet" in _printed("start", "java")


def test_the_starters_of_stage_2_are_in_java(folder: StudentFolder) -> None:
    _printed("start", "java")
    assert "Made agent_2_1.java" in _printed("start", "2.1")
    assert "Made src/main/java/Scheduler.java" in _printed("start", "2.2")
    assert folder.commands()["scheduler"].endswith("-cp target/course.jar Scheduler")
    assert list(folder.path.glob("*.py")) == []


def test_the_offers_name_the_language_that_the_student_gets() -> None:
    _printed("start")
    assert "Our solution is in Python." in _printed("2.1", "--hint")
    Path("learn.toml").unlink()
    _printed("start", "java")
    for offer in ("a starter in Java", "Our solution is in Java"):
        assert offer in _printed("2.1", "--hint")


def test_the_solution_is_in_java_or_says_that_it_is_not() -> None:
    _printed("start", "java")
    assert "public class Agent" in _printed("1.3", "--solution")
    assert "public class Scheduler" in _printed("2.2", "--solution")
    for option in ("--solution", "--diff", "--save"):
        assert "This one is in Python" in _printed("5.2", option)
    _printed("2.7", "--save")
    assert "LeaderLatch" in Path("solution-2.7/src/main/java/Scheduler.java").read_text()


@pytest.mark.needs("java", "javac", "mvn")
@pytest.mark.timeout(600)
def test_only_contents_decide_whether_a_jar_is_current(tmp_path: Path) -> None:
    built = tmp_path / "built"
    java.write_solution(1, built)
    (built / AGENT).with_name("Old.java").write_text("class Old {}")
    java_build.build(built / java.JAR)
    for number, changed in enumerate((AGENT, "pom.xml", java.JAR)):
        copy = shutil.copytree(built, tmp_path / str(number), copy_function=shutil.copy)
        assert java_build.is_current(copy / java.JAR)
        with (copy / changed).open("a") as file:
            file.write("\n")
        os.utime(copy / changed, (0, 0))
        assert not java_build.is_current(copy / java.JAR)
    (built / AGENT).with_name("Old.java").unlink()
    assert not java_build.is_current(built / java.JAR)
    java_build.build(built / java.JAR)
    with zipfile.ZipFile(built / java.JAR) as jar:
        assert "Old.class" not in jar.namelist()


@pytest.mark.needs("java", "javac", "mvn")
@pytest.mark.timeout(600)
def test_a_source_that_is_saved_during_the_build_is_built(
    folder: StudentFolder, monkeypatch: pytest.MonkeyPatch
) -> None:
    java.write_solution(1, folder.path)
    saves_late = f'mvn "$@" && echo "class Late {{}}" > {AGENT.with_name("Late.java")}'
    monkeypatch.setattr(java_build, "BUILD", ("sh", "-c", saves_late, *java_build.BUILD))
    java_build.build(folder.path / java.JAR)
    with zipfile.ZipFile(java.JAR) as jar:
        assert "Late.class" in jar.namelist()


def test_without_maven_a_missing_jar_is_explained(monkeypatch: pytest.MonkeyPatch) -> None:
    _printed("start", "java")
    monkeypatch.setenv("PATH", "")
    done = _learn("1.1")
    assert done.exit_code == 2
    assert "install Maven and JDK 25 or newer" in done.output


@pytest.mark.needs("java", "javac", "mvn", "redis-server")
@pytest.mark.timeout(600)
def test_each_check_judges_the_current_sources() -> None:
    _printed("start", "java")
    _printed("start", "2.2")
    assert "The command ran, but its hash" in _learn("1.1").output

    AGENT.write_text(java.solutions(1)["agent"].read_text())
    assert "1.1 is done" in _printed("1.1")
    assert "Building" not in _printed("1.1")

    _printed("start", "2.1")
    AGENT.write_text(Path("agent_2_1.java").read_text().replace("zookeeper.start()", "zookeeper.begin()"))
    done = _learn("1.1")
    assert done.exit_code == 2
    assert "nothing was checked" in done.output
    assert done.output.count("cannot find symbol") == 1
    assert "method begin()" in done.output


def test_a_build_that_fails_still_gives_json(monkeypatch: pytest.MonkeyPatch) -> None:
    _printed("start", "java")
    monkeypatch.setenv("PATH", "")
    done = _learn("1.1", "--json")
    found = json.loads(done.stdout)
    assert (done.exit_code, found["step"], found["passed"], found["programs"]) == (2, "1.1", False, [])
    assert "install Maven and JDK 25 or newer" in found["mistake"]


@pytest.mark.needs("java", "javac", "mvn", "redis-server")
@pytest.mark.timeout(600)
def test_neither_the_students_tests_nor_a_copy_disturb_the_build(folder: StudentFolder) -> None:
    java.write_solution(1, folder.path)
    Path("src/test/java").mkdir(parents=True)
    Path("src/test/java/AgentTest.java").write_text("class AgentTest { not yet }")
    keep(folder.path, 1, 1)
    assert json.loads(_learn("1.1", "--json").stdout)["passed"]


def _learn(*words: str) -> Result:
    return CliRunner().invoke(root, ["learn", *words, "--lang", "en"])


def _printed(*words: str) -> str:
    done = _learn(*words)
    assert done.exit_code == 0, done.output
    return " ".join(done.output.split())
