"""The texts for a student who writes Java: those of the course, with Java in place of each passage about Python."""

import tomllib
from collections.abc import Mapping, Sequence
from pathlib import Path

from common.process.catalogue import read_catalogue
from dts_tools.course.course import Lesson
from dts_tools.course.folder import StudentFolder
from dts_tools.course.java import is_java
from dts_tools.demo.engine.texts import Texts


def texts_for(folder: StudentFolder, lesson: Lesson, language: str) -> Texts:
    """Return the texts of a step for the programming language of a student's folder."""
    return texts_for_java(lesson, language) if is_java(folder) else lesson.texts(language)


def texts_for_java(lesson: Lesson, language: str) -> Texts:
    """Return the texts of a step's stage and of the course, and those that exist only for Java."""
    texts = dict(lesson.texts(language).items()) | read_catalogue(language, __name__)
    for text_id, replacements in passages(lesson.stage, language).items():
        for passage in replacements:
            if "python" in passage:
                texts[text_id] = texts[text_id].replace(passage["python"], passage["java"])
            else:
                texts[text_id] += f"\n\n{passage['java']}"
    return Texts(texts)


def passages(stage: int, language: str) -> Mapping[str, Sequence[Mapping[str, str]]]:
    """Return the passages that differ for Java, by the id of their text."""
    file = Path(__file__).with_name("passages") / f"{language}.toml"
    return dict(tomllib.loads(file.read_text(encoding="utf-8")).get(f"stage{stage}", {}))
