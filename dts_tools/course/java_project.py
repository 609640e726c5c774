"""Refuses a Java project that can't work in a step, and names the fix. Most of them began with an older starter."""

import re
from pathlib import Path

from common.domain.errors import DtsError
from dts_tools.course import java
from dts_tools.course.course import Lesson, lessons
from dts_tools.course.folder import BadFolder, StudentFolder
from dts_tools.course.java_texts import texts_for_java

_LIBRARIES = {"org.apache.kafka": "kafka", "org.springframework.boot": "spring-boot-starter-web"}
"""The Maven groups whose packages the starters import, each with a word that a pom.xml with this library has."""
_MERGES_LISTS = ("AutoConfiguration.imports", "spring-boot-starter-parent")
"""With one of these in its pom.xml, maven-shade-plugin keeps all of Spring's auto-configurations."""


class BadProject(BadFolder):
    """`reason` is the id of the text that says what is wrong, under [project] in the catalogue for Java."""

    def __init__(self, reason: str, lesson: Lesson, language: str = "en", **values: object) -> None:
        DtsError.__init__(self, texts_for_java(lesson, language)(f"project.{reason}", step=lesson, **values))
        self._reason = reason
        self._lesson = lesson
        self._values = values

    def translated(self, language: str) -> BadProject:
        """Return the same error in another language."""
        return BadProject(self._reason, self._lesson, language, **self._values)


def missing_program(lesson: Lesson, role: str) -> BadProject:
    """Return the error for a role that learn.toml lacks."""
    first = next((str(other) for other in lessons() if role in other.starters() and role != "agent"), "java")
    return BadProject("missing", lesson, role=role, command=java.command_of(role), starter=first)


def check_starter(lesson: Lesson, starter: Path, folder: Path) -> None:
    """Raise BadProject unless the pom.xml in this folder can build a starter into a working program."""
    pom = _pom(folder)
    source = starter.read_text(encoding="utf-8")
    for package, word in _LIBRARIES.items():
        if pom and f"import {package}." in source and word not in pom:
            raise BadProject("library", lesson, library=package)
    if "import org.springframework." in source:
        _check_packaging(lesson, pom)


def check_programs(lesson: Lesson, folder: StudentFolder) -> None:
    """Raise BadProject if a step starts an API from a jar in which Spring Boot can't work."""
    if "api" in lesson.step.roles and java.JAR in folder.commands().get("api", ""):
        _check_packaging(lesson, _pom(folder.path))


def _check_packaging(lesson: Lesson, pom: str) -> None:
    is_shaded = "maven-shade-plugin" in pom and "org.springframework.boot" in pom
    if is_shaded and not any(word in pom for word in _MERGES_LISTS):
        raise BadProject("shaded", lesson)


def _pom(folder: Path) -> str:
    """Return the pom.xml without its comments, or '' if it can't be read."""
    try:
        text = (folder / "pom.xml").read_text(encoding="utf-8", errors="replace")
    except OSError:
        return ""
    return re.sub(r"<!--.*?-->", "", text, flags=re.DOTALL)
