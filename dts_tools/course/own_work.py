"""Refuses a folder that starts other programs than its own sources: those of dts, or a jar that came from elsewhere."""

import os
import re
from collections.abc import Iterator
from pathlib import Path
from zipfile import BadZipFile, ZipFile

from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.java_build import project_of
from dts_tools.course.references import Reference, paths_of, references

_PACKAGES = {"dts_tools", "dts_start", "stage1_mvp", "stage2_zk", "stage3_kafka", "stage4_api", "stage5_ops"}
"""The packages of dts that have programs."""
_BUILD_TOOLS = ("gradle-wrapper.jar", "maven-wrapper.jar")
_DTS_COMMAND = re.compile(
    r"""(?: ^ | [;&|(`] | \b(?:exec|env|run|nohup) | \w=\S* | -c ) \s* (?: ["'] (?:[^"'\n]*/)? | \S*/ )?
    (dts ["']? \s+ (?: agent | server | tiny | up | learn \s+ \S+ \s+ --solution ) \b)""",
    re.MULTILINE | re.VERBOSE,
)


def require_own_work(folder: StudentFolder) -> None:
    """Raise BadFolder, with the file and the word that start a foreign program. Raises NoFolder."""
    root = Path(os.path.realpath(folder.path))
    for reference in references(folder):
        for program in _programs_of_dts(reference, root):
            raise BadFolder("ours", file=reference.file, program=program)
        for jar in _foreign_jars(reference, root):
            raise BadFolder("foreign_jar", file=reference.file, jar=jar)


def _programs_of_dts(reference: Reference, root: Path) -> Iterator[str]:
    # A student may give a package the name of one of ours, or work in a directory with such a name.
    packages = _PACKAGES - {*root.parts, *(name for name in _PACKAGES if _is_inside(root / name, root))}
    for word in reference.words:
        if packages.intersection(re.split(r"[./]", word)):
            yield word
    for path in paths_of(reference, root):
        is_dts = path.parts[-2:] == ("bin", "dts")
        if not path.is_relative_to(root) and (is_dts or packages.intersection(path.parts)):
            yield str(path)
    if reference.is_command:
        yield from _DTS_COMMAND.findall(reference.text)


def _foreign_jars(reference: Reference, root: Path) -> Iterator[str]:
    if not reference.is_command:
        return
    # `java -cp lib/jedis.jar Agent.java` compiles the source at each start, so its jars may be libraries.
    runs_source = any(_names_java_source(word, root) for word in reference.words)
    packs_jar = "jar" in reference.words
    for word in reference.words:
        jars = list((root / word).parent.glob("*.jar")) if word.endswith("/*") else [root / word]
        names_jars = word.endswith(".jar") or (word.endswith("/*") and jars)
        if not names_jars or word.endswith(_BUILD_TOOLS) or project_of(word, reference, root):
            continue
        if not runs_source or (not packs_jar and any(map(_has_a_program, jars))):
            yield word


def _has_a_program(jar: Path) -> bool:
    """Return whether a jar has a class without a package, as the course's programs do, and no library does."""
    try:
        with ZipFile(jar) as archive:
            return any(re.fullmatch(r"[\w$]+\.class", name) for name in archive.namelist())
    except OSError, BadZipFile:
        return False


def _names_java_source(word: str, root: Path) -> bool:
    path = root / word
    return path.suffix == ".java" and any(_is_inside(file, root) for file in path.parent.glob(path.name))


def _is_inside(path: Path, root: Path) -> bool:
    return os.path.lexists(path) and Path(os.path.realpath(path)).is_relative_to(root)
