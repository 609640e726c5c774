"""Builds the jars of a student's Maven project."""

import os
import re
import subprocess
import time
from pathlib import Path

from dts_tools.course.folder import BadFolder, StudentFolder

BUILD = ("mvn", "--batch-mode", "--quiet", "-Dmaven.test.skip=true", "package")
"""A check judges only the programs, so the student's tests are neither compiled nor run."""
_BUILT_JAR = re.compile(r"(?<![\w./-])(?:[\w.-]+/)*target/[\w.-]+\.jar")
"""The relative path of a jar that Maven builds, in a command."""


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
