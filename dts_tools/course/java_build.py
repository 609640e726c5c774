"""Builds a student's Maven projects. Hashes decide whether a build is current, because copying changes file times."""

import hashlib
import os
import re
import shutil
import subprocess
from collections.abc import Iterable, Sequence
from pathlib import Path

from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.program_files import POM, TARGET, is_file, program_files
from dts_tools.course.references import Reference, references

BUILD = ("mvn", "--batch-mode", "--quiet", "-Dmaven.test.skip=true", "package")
"""A check judges only the programs, so the student's tests are neither compiled nor run."""
STAMP = f"{TARGET}/dts-build.sha256"
"""The file that has the hashes of a build's inputs and outputs."""
MOST_BUILDS = 3
"""How often a project is built if its sources change during each build."""


class NoMaven(BadFolder):
    """Maven is not installed, so the folder is not at fault."""


def project_of(word: str, reference: Reference, root: Path) -> Path | None:
    """Return the Maven project in the folder that builds this relative path, like api for api/target/api.jar."""
    parts = Path(word).parts
    if TARGET not in parts or ".." in parts or Path(word).is_absolute():
        return None
    directories = [*re.findall(r"\bcd\s+([\w./-]+)", reference.text), "."]
    for directory in directories:
        project = root.joinpath(directory, *parts[: parts.index(TARGET)])
        if is_file(project / POM) and project.resolve().is_relative_to(root.resolve()):
            return project
    return None


def outputs(folder: StudentFolder) -> Sequence[Path]:
    """Return the jars and directories of Maven that the programs start from. Raises NoFolder, BadFolder."""
    found = set()
    for reference in references(folder):
        for word in reference.words:
            if reference.is_command and (project := project_of(word, reference, folder.path)):
                parts = Path(word).parts
                name = parts[parts.index(TARGET) + 1 :][:1]
                if name:
                    found.add(project.joinpath(TARGET, *name))
    return sorted(found)


def is_current(output: Path) -> bool:
    """Return whether `build` has made this output from the sources that are there, and nothing has changed it."""
    project = output.parents[1]
    try:
        return _exists(output) and (project / STAMP).read_text() == _inputs_hash(project) + _outputs_hash(project)
    except OSError, ValueError:
        return False


def build(output: Path, options: Sequence[str] = ()) -> None:
    """Build the project of a jar from an empty target/. Raises BadFolder, with the errors that Maven has printed."""
    project = output.parents[1]
    if not shutil.which(BUILD[0]):
        raise NoMaven("no_maven", file=output)
    try:
        for _ in range(MOST_BUILDS):
            inputs = _inputs_hash(project)
            done = _run_maven(project, options)
            if _inputs_hash(project) != inputs:
                continue
            if done.returncode:
                raise BadFolder("build", project=project, errors=_errors(done.stdout))
            if not _exists(output):
                raise BadFolder("no_jar", file=output)
            (project / STAMP).write_text(inputs + _outputs_hash(project))
            return
    except OSError as error:
        raise BadFolder("build", project=project, errors=error) from error
    raise BadFolder("changing", project=project)


def _run_maven(project: Path, options: Sequence[str]) -> subprocess.CompletedProcess[str]:
    # Maven trusts file times, and would pack the classes of deleted sources.
    target = project / TARGET
    if target.is_symlink():
        target.unlink()
    elif target.exists():
        shutil.rmtree(target)
    return subprocess.run(
        [*BUILD, *options],
        cwd=project,
        env=os.environ | {"MAVEN_OPTS": f"-XX:TieredStopAtLevel=1 {os.environ.get('MAVEN_OPTS', '')}"},
        stdin=subprocess.DEVNULL,
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        errors="replace",
        check=False,
    )


def _exists(output: Path) -> bool:
    return any(output.parent.glob(output.name))


def _inputs_hash(project: Path) -> str:
    # A pom.xml may name other directories than src/main, and have modules or a parent.
    files = [project / file for file in program_files(project, {})]
    inputs = {file for file in files if file.name == POM or file.suffix in (".java", ".kt", ".scala", ".jar")}
    for pattern in ("src/main/**/*", "*/src/main/**/*", ".mvn/**/*"):
        inputs.update(project.glob(pattern, recurse_symlinks=True))
    return _hash(project, [*inputs, project / ".." / POM])


def _outputs_hash(project: Path) -> str:
    return _hash(project, [*project.glob(f"{TARGET}/**/*.jar"), *project.glob(f"{TARGET}/classes/**/*")])


def _hash(project: Path, paths: Iterable[Path]) -> str:
    whole = hashlib.sha256()
    for path in sorted(filter(is_file, paths)):
        with path.open("rb") as file:
            whole.update(os.fsencode(path.relative_to(project)) + hashlib.file_digest(file, "sha256").digest())
    return f"{whole.hexdigest()}\n"


def _errors(output: str) -> str:
    """Return Maven's output without colours, repeated lines and its closing advice."""
    plain = re.sub(r"\x1b\[[\d;]*m", "", output).partition("-> [Help 1]")[0]
    lines = [line.removeprefix("[ERROR]").strip() for line in plain.splitlines()]
    return "\n".join(dict.fromkeys(filter(None, lines)))
