"""In stages 1 to 4, a student who writes Java is shown and given Java, in a project that works."""

import re
import subprocess
from io import StringIO
from pathlib import Path

import pytest
from click.testing import CliRunner, Result
from rich.console import Console

from dts_tools.cli.root import root
from dts_tools.course import java, java_build
from dts_tools.course.course import lesson, lessons
from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.java_texts import passages, texts_for_java
from dts_tools.course.terminal.course import CourseSession
from dts_tools.demo.engine.texts import LANGUAGES, load

STAGES = (1, 2, 3, 4)
PYTHON = re.compile(
    r"python|\.py\b|kazoo|redis-py|flask|rpyc|subprocess|communicate\(|errors=|auto_offset|_ms\b|\bdef ", re.IGNORECASE
)
PLACE_IN_DTS = re.compile(r"\S+/\S+\.py:\d+")
"""dts itself is written in Python, and each step names the place that does the same."""
SHADED = """
<project>
  <!-- Stage 3: add org.apache.kafka:kafka-clients. -->
  <!-- Stage 4: add org.springframework.boot:spring-boot-starter-webmvc, or give the API a project of its own. -->
  <dependencies><dependency>{}</dependency></dependencies>
  <build><plugins><plugin><artifactId>maven-shade-plugin</artifactId></plugin></plugins></build>
</project>"""
"""The parts of the pom.xml of release 0.25.0 that matter here."""
SPRING = "<groupId>org.springframework.boot</groupId><artifactId>spring-boot-starter-webmvc</artifactId>"
BROKEN = """
public class Broken {
    Broken() { throw new IllegalStateException("the cause"); }
    public static void main(String[] args) {
        org.springframework.boot.SpringApplication.run(Broken.class, "--spring.main.web-application-type=none");
    }
}"""
FIX = "mv pom.xml pom.old.xml && dts learn start java"


@pytest.fixture(autouse=True)
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> StudentFolder:
    monkeypatch.chdir(tmp_path)
    _printed("start", "java")
    return StudentFolder(tmp_path)


@pytest.mark.parametrize("language", LANGUAGES)
def test_no_step_shows_or_gives_python(folder: StudentFolder, language: str) -> None:
    for step in (step for stage in STAGES for step in lessons(stage)):
        shown = [text for name, text in texts_for_java(step, language).items() if name.startswith(f"{step.step.name}.")]
        options = ("--hint", "--solution", "--diff", "--save")
        shown += [_printed(str(step), option, language=language) for option in options]
        if step.starters():
            shown.append(_printed("start", str(step), language=language))
        assert [text for text in shown if PYTHON.search(PLACE_IN_DTS.sub("", text))] == [], step
    files = [file for file in folder.path.rglob("*") if file.is_file()]
    assert [file for file in files if PYTHON.search(file.name + file.read_text())] == []
    assert list(folder.commands()) == ["agent", "scheduler", "manager", "api", "service"]


@pytest.mark.parametrize("language", LANGUAGES)
@pytest.mark.parametrize("stage", STAGES)
def test_each_replaced_passage_is_in_its_text(stage: int, language: str) -> None:
    texts = dict(load(f"dts_tools.course.stage{stage}", language).items())
    assert passages(stage, language).keys() == passages(stage, "en").keys()
    for text_id, replacements in passages(stage, language).items():
        for passage in replacements:
            assert passage.get("python", "") in texts[text_id]


@pytest.mark.parametrize("language", LANGUAGES)
def test_a_missing_program_gets_its_command_in_java(folder: StudentFolder, language: str) -> None:
    course = CourseSession(folder, Console(file=StringIO()), language)
    with pytest.raises(BadFolder) as refusal:
        course.check(lesson("3.4"))
    message = str(refusal.value.translated(language))
    assert f'manager = "{java.command_of("manager")}"' in message
    assert "`dts learn start 3.3`" in message


def test_the_advice_for_a_missing_line_also_works_for_a_class_that_exists(folder: StudentFolder) -> None:
    Path(java.source_of("manager")).write_text("mine")
    _printed("start", "3.3")
    assert folder.commands()["manager"] == java.command_of("manager")
    assert Path(java.source_of("manager")).read_text() == "mine"


def test_a_student_who_skips_stages_is_led_to_the_solution_in_java(monkeypatch: pytest.MonkeyPatch) -> None:
    assert "dts learn 2.7 --save && cd solution-2.7" in _printed("start", "3")
    _printed("2.7", "--save")
    monkeypatch.chdir("solution-2.7")
    assert java.is_java(StudentFolder(Path.cwd()))
    assert "--save" not in _printed("start", "3")


@pytest.mark.long
@pytest.mark.needs("redis-server")
def test_a_demonstration_shows_no_python_command() -> None:
    shown = _printed("1.2", "--show")
    assert "dts starts a faulty agent of its own" in shown
    assert not PYTHON.search(shown)


@pytest.mark.parametrize(
    ("step", "dependencies", "cause"),
    [("3.3", "", "org.apache.kafka"), ("4.1", "", "org.springframework.boot"), ("4.1", SPRING, "maven-shade-plugin")],
    ids=["no Kafka", "no Spring", "shaded Spring"],
)
def test_an_old_pom_is_refused_with_a_fix_that_works(step: str, dependencies: str, cause: str) -> None:
    Path("pom.xml").write_text(SHADED.format(dependencies))
    refused = _learn("start", step)
    assert refused.exit_code == 2
    assert cause in refused.output
    assert FIX in " ".join(refused.output.split())
    Path("pom.xml").rename("pom.old.xml")
    _printed("start", "java")
    assert "which learn.toml starts" in _printed("start", step)


def test_a_check_names_the_shaded_jar_as_the_cause(folder: StudentFolder) -> None:
    _printed("start", "4.1")
    Path("pom.xml").write_text(SHADED.format(SPRING))
    with pytest.raises(BadFolder, match="auto-configurations"):
        CourseSession(folder, Console(file=StringIO()), "en").check(lesson("4.1"))


@pytest.mark.long
@pytest.mark.needs("java", "javac", "mvn", "redis-server")
@pytest.mark.timeout(600)
def test_the_starters_compile_and_spring_listens_or_says_why_not(folder: StudentFolder) -> None:
    for step in ("3.1", "3.2", "3.3", "4.1", "4.5"):
        _printed("start", step)
    for starter in ("agent_3_1", "agent_3_2"):
        source = Path(f"{starter}.java").read_text().replace("class Agent", f"class {starter}")
        Path(java.SOURCES, f"{starter}.java").write_text(source)
    Path(java.source_of("broken")).write_text(BROKEN)
    java_build.build(folder.path / java.JAR)
    Path("learn.toml").write_text(f'api = "{java.command_of("api")}"')
    verdict = CourseSession(folder, Console(file=StringIO()), "en").verdict(lesson("4.1"))
    assert verdict.wrong
    assert verdict.wrong.claim == "stored", "the API has answered 201, and has stored nothing"
    failed = subprocess.run(java.command_of("broken").split(), capture_output=True, text=True, check=False)
    assert "IllegalStateException: the cause" in failed.stderr


def _learn(*words: str, language: str = "en") -> Result:
    return CliRunner().invoke(root, ["learn", *words, "--lang", language])


def _printed(*words: str, language: str = "en") -> str:
    done = _learn(*words, language=language)
    assert done.exit_code == 0, done.output
    return " ".join(done.output.split())
