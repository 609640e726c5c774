"""Finds the places in the working tree that use a name, a script or a file."""

import re
from collections import defaultdict
from collections.abc import Collection, Iterator
from functools import cached_property
from pathlib import Path, PurePosixPath
from typing import NamedTuple

from tests.runner.changed.definitions import Definition, definitions_in

WORD = re.compile(r"\w+")
REQUIRED = re.compile(r"require '([\w.]+)'")


class Place(NamedTuple):
    """A definition in a Python file, or a whole file of another kind."""

    path: str
    name: str = ""

    def __str__(self) -> str:
        return f"{self.path} {self.name}".strip()


class Sources:
    """The project's files. Python files are parsed when they are first needed, which raises SyntaxError."""

    def __init__(self, root: Path, paths: Collection[str]) -> None:
        self.paths = set(paths)
        self._root = root
        self._definitions: dict[str, dict[str, Definition]] = {}

    def definitions(self, path: str) -> dict[str, Definition]:
        if path not in self._definitions:
            source = (self._root / path).read_bytes() if path in self.paths else b""
            self._definitions[path] = definitions_in(source, path)
        return self._definitions[path]

    def users_of_name(self, place: Place) -> Iterator[Place]:
        """Yield the definitions that use a name at the top of a module, there or in files that import it."""
        module = place.path.removesuffix(".py").removesuffix("/__init__").replace("/", ".")
        imports = {module, f"{module}.{place.name}", f"{module}.*"}
        for path in self._with_words(f"{module} {place.name}") | {place.path}:
            definitions = self.definitions(path)
            if path == place.path or any(imports & definition.imports for definition in definitions.values()):
                yield from (Place(path, name) for name, found in definitions.items() if place.name in found.names)

    def users_of_file(self, path: str) -> Iterator[Place]:
        """Yield the definitions that have the end of this path as a string, like "docs/api.md" or "api.md".

        A page is also named without its suffix, as in `f"docs/{page}.md"`.
        """
        names = (f"/{path}", f"/{path.removesuffix('.md')}")
        for user in self._with_words(PurePosixPath(path).name):
            for name, definition in self.definitions(user).items():
                ends = tuple("/" + string.strip("/") for string in definition.strings)
                if any(whole.endswith(ends) for whole in names):
                    yield Place(user, name)

    def users_of_script(self, path: str) -> Iterator[Place]:
        """Yield the Lua files that require this one, and the definitions that call it by its name."""
        module = path.removesuffix(".lua").replace("/", ".")
        for user, required in self._required.items():
            if any(_names_module(user, name, module) for name in required):
                yield Place(user)
        file = PurePosixPath(path)
        if file.parent.name != "scripts":
            return
        for user in self._with_words(file.stem):
            if self._may_call_scripts(user, file.parent):
                definitions = self.definitions(user).items()
                yield from (Place(user, name) for name, definition in definitions if file.stem in definition.strings)

    def _may_call_scripts(self, user: str, folder: PurePosixPath) -> bool:
        """Scripts are called from beside their folder, or from files that import `Scripts`."""
        return user.startswith(f"{folder.parent}/") or user in self._files_of_word["Scripts"]

    def _with_words(self, text: str) -> set[str]:
        """Return the Python files that have all words of a text."""
        return set.intersection(*(self._files_of_word[word] for word in WORD.findall(text)))

    @cached_property
    def _files_of_word(self) -> defaultdict[str, set[str]]:
        files = defaultdict(set)
        for path in self._with_suffix(".py"):
            for word in set(WORD.findall(self._text(path))):
                files[word].add(path)
        return files

    @cached_property
    def _required(self) -> dict[str, list[str]]:
        return {path: REQUIRED.findall(self._text(path)) for path in self._with_suffix(".lua")}

    def _text(self, path: str) -> str:
        return (self._root / path).read_text(errors="replace")

    def _with_suffix(self, suffix: str) -> list[str]:
        return [path for path in self.paths if path.endswith(suffix)]


def _names_module(user: str, name: str, module: str) -> bool:
    """A module is required by its full name, or by its name in the folder of its user or of the core's scripts."""
    own_folder = str(PurePosixPath(user).parent).replace("/", ".")
    return module in (name, f"{own_folder}.{name}", f"common.store.scripts.{name}")
