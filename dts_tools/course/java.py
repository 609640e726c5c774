"""What the course knows about Java: a student's Maven project, and our solutions."""

import os
import re
import shutil
import subprocess
import time
import tomllib
from collections.abc import Mapping
from pathlib import Path

from dts_tools.course.folder import COMMANDS, BadFolder, NoFolder, StudentFolder
from dts_tools.course.starters import begin

JAR = "target/course.jar"
"""The jar that the starter builds."""
SOURCES = "src/main/java"
BUILD = ("mvn", "--batch-mode", "--quiet", "-Dmaven.test.skip=true", "package")
"""A check judges only the programs, so the student's tests are neither compiled nor run."""
_COURSE = Path(__file__).parent
_BUILT_JAR = re.compile(r"(?<![\w./-])(?:[\w.-]+/)*target/[\w.-]+\.jar")
"""The relative path of a jar that Maven builds, in a command."""


def is_java(folder: StudentFolder) -> bool:
    """Return whether learn.toml starts a program in Java, and none in Python."""
    try:
        words = " ".join(folder.commands().values()).split()
    except NoFolder, BadFolder:
        return False
    runs_java = any(Path(word).name in ("java", "mvn", "mvnw") for word in words)
    return runs_java and not any(word.endswith(".py") for word in words)


def source_of(role: str) -> str:
    """Return the path of a role's class in the project of the starter."""
    return f"{SOURCES}/{role.capitalize()}.java"


def command_of(role: str) -> str:
    """Return the command that starts a role's class from the jar of the starter."""
    commands = tomllib.loads((_COURSE / "starters/java" / COMMANDS).read_text(encoding="utf-8"))
    return str(commands["agent"]).removesuffix("Agent") + role.capitalize()


def solutions(stage: int) -> Mapping[str, Path]:
    """Return our Java programs for a whole stage, by role. Later stages have none."""
    return {path.stem.lower(): path for path in sorted(_COURSE.glob(f"stage{stage}/solutions/java/*.java"))}


def write_solution(stage: int, folder: Path) -> None:
    """Write the solved project of stage 1 or 2 into an empty folder. `build` makes its jar."""
    programs = solutions(stage)
    if not programs:
        raise ValueError(f"stage {stage} has no solution in Java")
    begin("java", folder)
    for role, path in programs.items():
        shutil.copyfile(path, folder / source_of(role))
    (folder / COMMANDS).write_text("".join(f'{role} = "{command_of(role)}"\n' for role in programs))


def outdated_jars(folder: StudentFolder) -> list[Path]:
    """Return the jars in learn.toml that are missing, or older than their Maven project. Raises NoFolder, BadFolder."""
    jars = {folder.path / name for command in folder.commands().values() for name in _BUILT_JAR.findall(command)}
    return [jar for jar in sorted(jars) if (jar.parents[1] / "pom.xml").is_file() and _is_outdated(jar)]


def build(jar: Path) -> None:
    """Run Maven in the project of a jar. Raises BadFolder, with the errors that Maven has printed."""
    project = jar.parents[1]
    begun = time.time()
    options = f"-XX:TieredStopAtLevel=1 {os.environ.get('MAVEN_OPTS', '')}"
    try:
        done = subprocess.run(
            BUILD,
            cwd=project,
            env=os.environ | {"MAVEN_OPTS": options},
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            errors="replace",
            check=False,
        )
    except OSError as error:
        raise BadFolder("no_maven", file=jar, project=project) from error
    if done.returncode:
        raise BadFolder("build", project=project, errors=_errors(done.stdout))
    if not jar.is_file():
        raise BadFolder("no_jar", file=jar)
    # A source that was saved during the build has to count as newer.
    os.utime(jar, (begun, begun))


def _is_outdated(jar: Path) -> bool:
    if not jar.is_file():
        return True
    project = jar.parents[1]
    # Folders count too, because deleting a file changes only their time.
    inputs = [project / "pom.xml", *project.glob("src/main/**/*")]
    return any(path.stat().st_mtime_ns > jar.stat().st_mtime_ns for path in inputs if path.exists())


def _errors(output: str) -> str:
    """Return Maven's output without colours, repeated lines and its closing advice."""
    plain = re.sub(r"\x1b\[[\d;]*m", "", output).partition("-> [Help 1]")[0]
    lines = [line.removeprefix("[ERROR]").strip() for line in plain.splitlines()]
    return "\n".join(dict.fromkeys(filter(None, lines)))
