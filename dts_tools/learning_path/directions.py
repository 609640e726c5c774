"""Says where to begin and what to do next. A bare `dts` loads this, so its imports are light."""

import shlex
import shutil
import sys
from pathlib import Path

from dts_tools.demo.engine.texts import language_of, load
from dts_tools.learning_path.steps import PATH, PREPARATIONS, PathStep, step_after, steps_here

TEXTS = "dts_tools.learning_path"
SOURCE_ROOT = Path(__file__).parents[2]


def where_to_begin(language: str) -> str:
    """Return the first commands of a learner, an operator and a user."""
    texts = load(TEXTS, language)
    rows = [f"  {step.command:<20}{texts(f'activity.{step.activity}')}" for step in steps_here() if step.stage == 1]
    return texts("begin", steps="\n".join(rows))


def what_next(done: PathStep, language: str) -> str:
    """Return the last lines of a step: its position in the stage, and the commands of the next step.

    Returns '' for the stages of other packages.
    """
    if done not in PATH:
        return ""
    texts, following = load(TEXTS, language), step_after(done)
    stage = [f"[{step.command}]" if step == done else step.command for step in steps_here() if step.stage == done.stage]
    lines = [texts("place", stage=done.stage, steps=" → ".join(stage))]
    if following:
        lines.append(texts(f"next.{following.activity}", stage=following.stage))
        lines.append(texts.get(f"note.{following.activity}.{following.stage}"))
        commands = [PREPARATIONS.get(following, ""), following.command + language_option(language)]
    else:
        lines.append(texts("next.server"))
        commands = ["dts server"]
    lines += [f"  {command}" for command in (_activation(), *commands) if command]
    return "\n" + "\n".join(filter(None, lines))


def language_option(language: str) -> str:
    """Return the end of a command line that keeps this language, or '' if the environment chooses it."""
    return "" if language == language_of() else f" --lang {language}"


def source_path(file: str) -> str:
    """Return a path that opens a source file of dts from the current folder."""
    return file if Path(file).exists() and Path(file).samefile(SOURCE_ROOT / file) else str(SOURCE_ROOT / file)


def _activation() -> str:
    """Return the command that puts `dts` on PATH if it is missing there, as after `make demo`."""
    script = Path(sys.executable).with_name("activate")
    return f". {shlex.quote(str(script))}" if not shutil.which("dts") and script.is_file() else ""
