"""The one-line descriptions of source files and folders, for `dts diff`."""

import tomllib
from collections.abc import Iterable
from importlib.resources import files


def translated_purposes(language: str) -> dict[str, str]:
    """Return the purposes of files by path. A folder ends with a slash, and stands for all its files.

    English has only folders, because each file has a docstring.
    """
    file = files("dts_tools.demo.engine") / f"purposes.{language}.toml"
    return tomllib.loads(file.read_text(encoding="utf-8"))


def described_as(path: str, purposes: Iterable[str]) -> str:
    """Return the folder that is described instead of this file, or else the file."""
    return next((folder for folder in purposes if folder.endswith("/") and path.startswith(folder)), path)
