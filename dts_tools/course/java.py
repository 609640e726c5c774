"""What the course knows about Java: a student's Maven project, and our solutions."""

import shutil
import tomllib
from collections.abc import Mapping
from pathlib import Path

from dts_tools.course.folder import COMMANDS, BadFolder, NoFolder, StudentFolder
from dts_tools.course.starters import begin

JAR = "target/course.jar"
"""The jar that the starter builds."""
SOURCES = "src/main/java"
_COURSE = Path(__file__).parent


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
    """Return our Java programs for a whole stage, by role. Stage 5 has none."""
    return {path.stem.lower(): path for path in sorted(_COURSE.glob(f"stage{stage}/solutions/java/*.java"))}


def write_solution(stage: int, folder: Path) -> None:
    """Write the project as it is at the end of a stage into an empty folder. `java_build.build` makes its jar."""
    if not solutions(stage):
        raise ValueError(f"stage {stage} has no solution in Java")
    programs = {role: path for earlier in range(1, stage + 1) for role, path in solutions(earlier).items()}
    begin("java", folder)
    for role, path in programs.items():
        shutil.copyfile(path, folder / source_of(role))
    (folder / COMMANDS).write_text("".join(f'{role} = "{command_of(role)}"\n' for role in programs))
