"""The texts of the lessons, the course and the command, in the language of the terminal."""

import os
from collections.abc import Iterator, Mapping

from common.process.catalogue import LANGUAGES, read_catalogue

__all__ = ["LANGUAGES", "Texts", "language_of", "load"]


class Texts:
    """The texts of one language. A text can contain values in braces: "{seconds} s"."""

    def __init__(self, texts: Mapping[str, str]) -> None:
        self._texts = texts

    def __call__(self, text_id: str, **values: object) -> str:
        """Return a text with its values. Raises KeyError if the id is unknown or a value is missing."""
        return self._texts[text_id].format_map(values)

    def get(self, text_id: str, **values: object) -> str:
        """Like `__call__`, but return '' if the id is unknown."""
        return self(text_id, **values) if text_id in self._texts else ""

    def unfilled(self, text_id: str) -> str:
        """Return a text with "…" for each value. Raises KeyError."""
        return self._texts[text_id].format_map(_Unknown())

    def items(self) -> Iterator[tuple[str, str]]:
        """Return all texts by id, without values."""
        return iter(self._texts.items())


class _Unknown(dict[str, str]):
    """Returns "…" for every value."""

    def __missing__(self, name: str) -> str:
        return "…"


def load(package: str, language: str) -> Texts:
    """Read a package's texts in this language."""
    return Texts(read_catalogue(language, package))


def language_of(environ: Mapping[str, str] = os.environ) -> str:
    """Return the language of the environment if there are texts in it, or else English."""
    # POSIX defines this order. Empty variables are ignored.
    wanted = next((environ[name] for name in ("LC_ALL", "LC_MESSAGES", "LANG") if environ.get(name)), "")
    # As in gettext, LANGUAGE needs no installed locale, and the locale C ignores it.
    if wanted not in ("C", "POSIX") and environ.get("LANGUAGE", "").startswith("zh"):
        return "zh-CN"
    return "zh-CN" if wanted.lower().startswith("zh") else "en"
