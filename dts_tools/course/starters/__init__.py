"""First programs for the course, with one folder for each language. Each program runs one task and stores nothing."""

import tomllib
from importlib.resources import files
from pathlib import Path

_FOLDER = Path(str(files(__name__)))


def languages() -> list[str]:
    """Return the languages that have a first program."""
    return sorted(path.name for path in _FOLDER.iterdir() if (path / "learn.toml").is_file())


def translated(starter: Path, comments: str) -> str:
    """Return a starter of any step, with its comments and docstrings in the language `comments`, such as "zh-CN"."""
    text, catalogue = starter.read_text(encoding="utf-8"), _FOLDER / f"{comments}.toml"
    translations = tomllib.loads(catalogue.read_text(encoding="utf-8")) if catalogue.is_file() else {}
    # The longest first, because one comment may begin with another.
    for english in sorted(translations, key=len, reverse=True):
        text = text.replace(english, translations[english])
    return text


def begin(language: str, folder: Path, comments: str = "en") -> tuple[list[str], list[str]]:
    """Copy the files of a programming language into a folder, with comments in the language `comments`.

    Returns the names of the new files, and of those that existed.
    """
    made, kept = [], []
    for source in sorted((_FOLDER / language).rglob("*")):
        name = source.relative_to(_FOLDER / language)
        # Python and an IDE may have left their output beside the sources.
        if not source.is_file() or name.parts[0] in ("__pycache__", "target"):
            continue
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        try:
            with (folder / name).open("x", encoding="utf-8") as file:
                file.write(translated(source, comments))
            made.append(str(name))
        except FileExistsError:
            kept.append(str(name))
    return made, kept
