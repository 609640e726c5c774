"""Internal. The one-line descriptions of source files and folders in the READMEs, for `dts diff`."""

import re
import tomllib
from collections.abc import Iterable
from importlib.resources import files

ROW = re.compile(r"^\| (`[^|]+`) \| ([^|]+) \|$", re.MULTILINE)
"""A row in a README's table of files: their paths, and their purpose."""
PATH = re.compile(r"`([\w/]+(?:\.py|/))`")
LINK = re.compile(r"\[([^]]+)]\([^)]+\)")


def translated_purposes(packages: Iterable[str], language: str) -> dict[str, str]:
    """Return the purposes of files by path. A folder ends with a slash, and stands for all its files.

    The packages' READMEs describe most of them; purposes.<language>.toml has the others. English has only folders,
    because each file has a docstring.
    """
    others = files("dts_tools.demo.engine") / f"purposes.{language}.toml"
    found: dict[str, str] = tomllib.loads(others.read_text(encoding="utf-8")) if others.is_file() else {}
    for package in packages:
        readme = files(package) / ("README.md" if language == "en" else f"README.{language}.md")
        for paths, purpose in ROW.findall(readme.read_text(encoding="utf-8") if readme.is_file() else ""):
            found |= dict.fromkeys(PATH.findall(paths), LINK.sub(r"\1", purpose))
    paths = [path for path in found if not path.endswith("/")]
    folders = [path for path in found if path.startswith("stage") and not any(file.startswith(path) for file in paths)]
    return {path: found[path] for path in (folders if language == "en" else [*folders, *paths])}


def described_as(path: str, purposes: Iterable[str]) -> str:
    """Return the folder that is described instead of this file, or else the file."""
    return next((folder for folder in purposes if folder.endswith("/") and path.startswith(folder)), path)
