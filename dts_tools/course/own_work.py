"""Refuses a folder that starts other programs than its own sources: those of dts, or a jar that came from elsewhere."""

import os
import re
from collections.abc import Iterator
from pathlib import Path

from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.java_build import project_of
from dts_tools.course.references import Reference, paths_of, references

_PACKAGES = {"dts_tools", "dts_start", "stage1_mvp", "stage2_zk", "stage3_kafka", "stage4_api", "stage5_ops"}
"""The packages of dts that have programs."""
_DTS_COMMAND = re.compile(
    r"""(?: ^ | [;&|(`] | \b(?:exec|env|run|nohup) | \w=\S* | -c ) \s* ["']? (?:\S*/)? (dts \s+ [a-z]+)""",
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
    # `java -cp lib/jedis.jar Agent.java` compiles the source at each start, and its jars are only libraries.
    runs_source = any(_names_java_source(word, root) for word in reference.words)
    if reference.is_command and not runs_source:
        for word in reference.words:
            has_jars = word.endswith("/*") and any((root / word).parent.glob("*.jar"))
            if (word.endswith(".jar") or has_jars) and not project_of(word, reference, root):
                yield word


def _names_java_source(word: str, root: Path) -> bool:
    path = root / word
    return path.suffix == ".java" and any(_is_inside(file, root) for file in path.parent.glob(path.name))


def _is_inside(path: Path, root: Path) -> bool:
    return os.path.lexists(path) and Path(os.path.realpath(path)).is_relative_to(root)
