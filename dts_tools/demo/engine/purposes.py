"""Internal. Translations of the one-line descriptions of source files, for `dts diff`."""

import re
import tomllib
from collections.abc import Iterable
from importlib.resources import files

ROW = re.compile(r"^\| (`[^|]+`) \| ([^|]+) \|$", re.MULTILINE)
"""A row in a README's table of files: their paths, and their purpose."""
PATH = re.compile(r"`([\w/]+\.py)`")
LINK = re.compile(r"\[([^]]+)]\([^)]+\)")


def translated_purposes(packages: Iterable[str], language: str) -> dict[str, str]:
    """Return the purposes of files by path. There are none for English, which is in the docstrings.

    The packages' READMEs describe most files. purposes.<language>.toml has the others.
    """
    others = files("dts_tools.demo.engine") / f"purposes.{language}.toml"
    found: dict[str, str] = tomllib.loads(others.read_text(encoding="utf-8")) if others.is_file() else {}
    for package in packages:
        readme = files(package) / f"README.{language}.md"
        for paths, purpose in ROW.findall(readme.read_text(encoding="utf-8") if readme.is_file() else ""):
            found |= dict.fromkeys(PATH.findall(paths), LINK.sub(r"\1", purpose))
    return found
