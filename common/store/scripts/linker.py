"""Joins a script with the modules that it requires, because Redis takes one text and has no `require`. Internal.

Redis runs that whole text in each call, which creates all its functions again. So the modules are the branches of one
function, and a branch runs only when its module is first used. It has only the definitions that the script can reach.
"""

import re
from collections.abc import Iterator
from functools import cache
from importlib.resources import files
from importlib.resources.abc import Traversable
from itertools import takewhile
from typing import NamedTuple

CORE = __name__.rpartition(".")[0]
_REQUIRE = re.compile(r"""^local +(\w+) *= *require[ (]*['"]([\w.]+)['"]\)?""", re.MULTILINE)
_OFFERS = re.compile(r"^return *\{((?:\s*(\w+) *= *\2\b,?)+)\s*\}\s*\Z", re.MULTILINE)
_DEFINITION = re.compile(r"local +(?:function +)?(\w+(?: *, *\w+)*)")
_TOKEN = re.compile(
    r"""(?P<comment>--(?:\[(=*)\[.*?\]\2\]|[^\n]*))|(?P<long>\[(=*)\[.*?\]\4\])|'(?:\\.|[^'\\])*'|"(?:\\.|[^"\\])*\""""
    r"|(?P<name>\w+(?:\.\w+)*)",
    re.DOTALL,
)
"""A comment, a string, or a name with its members."""
_MOST_LOADED = ("hooks", "lib.history", "lib.status", "lib.time", "stage5.used")
"""Nearly each call loads these modules. Branches are tried in their order, so theirs come first."""
_ON_FIRST_USE = "setmetatable(modules, { __index = function(t, name) t[name] = load_module(name) return t[name] end })"


class Line(NamedTuple):
    """A line of Lua, and the file and line that it comes from."""

    text: str
    place: str = ""


class File:
    """A script or module. In its `code`, `Queue.ready` has become `modules['lib.queue'].ready`."""

    def __init__(self, folder: str, name: str) -> None:
        path = f"{folder}.{name}".replace(".", "/") + ".lua"
        text = snapshot(folder)[name.replace(".", "/")].decode().replace("\r\n", "\n")
        self.requires = dict(_REQUIRE.findall(text))
        text = _TOKEN.sub(self._resolve, _REQUIRE.sub("", text))
        text = re.sub(r"(?m)^(function )?Hooks\.", r"local \1", text)
        offered = _OFFERS.search(text)
        numbered = enumerate(text.split("\n"), 1)
        self.code = [Line(line.rstrip(), f"{path}:{number}") for number, line in numbered if line.strip()]
        if offered or (folder, name) == (CORE, "hooks"):
            self.definitions = _definitions(self.code)
            self.offers = set(re.findall(r"\w+", offered[1]) if offered else self.definitions) & set(self.definitions)
        else:
            # Another script can call a whole script.
            self.definitions = {"run": [Line("local function run(KEYS, ARGV)"), *self.code, Line("end")]}
            self.offers = {"run"}

    def _resolve(self, token: re.Match[str]) -> str:
        """Return what Redis gets for a token. It has as many lines, so that their numbers stay."""
        text, breaks = token[0], "\n " * token[0].count("\n")
        if token["comment"]:
            return breaks
        if token["long"]:
            content = text[len(token[4]) + 2 : -len(token[4]) - 2].removeprefix("\n")
            return "'" + "".join(f"\\{byte:03}" for byte in content.encode()) + "'" + breaks
        # A hook is a plain definition, with both words in its name.
        variable, dot, member = re.sub(r"^(Hooks\.\w+)\.", r"\1_", text).partition(".")
        return (
            (f"modules['{self.requires[variable]}']" if dot and variable in self.requires else variable) + dot + member
        )


def _definitions(code: list[Line]) -> dict[str, list[Line]]:
    """Return the lines of each name that a module defines."""
    definitions, lines = dict[str, list[Line]](), list[Line]()
    for line in takewhile(lambda line: not line.text.startswith("return"), code):
        if found := _DEFINITION.match(line.text):
            definitions |= dict.fromkeys(re.findall(r"\w+", found[1]), lines := [])
        elif re.match(r"(?!end\b)\w", line.text):
            raise LookupError(f"{line.place}: a module can have only `local` definitions")
        lines.append(line)
    return definitions


@cache
def snapshot(folder: str) -> dict[str, bytes]:
    """Return the Lua files of a package as they were at the first call, by paths like lib/queue."""

    def walk(directory: Traversable, prefix: str) -> Iterator[tuple[str, bytes]]:
        for entry in directory.iterdir():
            if entry.is_dir():
                yield from walk(entry, f"{prefix}{entry.name}/")
            elif entry.name.endswith(".lua") and entry.is_file():
                yield prefix + entry.name.removesuffix(".lua"), entry.read_bytes()

    return dict(walk(files(folder), ""))


@cache
def read(folder: str, name: str) -> File:
    """Return a file of this package, or else of the core. `name` is like lib.queue."""
    for package in (folder, CORE):
        if name.replace(".", "/") in snapshot(package):
            return File(folder, name) if package == folder else read(CORE, name)
    raise FileNotFoundError(f"there is no script or module {name} in {folder} or in the core")


def link(name: str, folder: str = CORE) -> list[Line]:
    """Return the lines that Redis gets for a script. Raises LookupError if it uses what a module does not offer."""
    script = _former_prelude(name, folder) + read(folder, name).code
    used, kept = dict[str, set[str]](), set[tuple[str, str]]()

    def find(module: str) -> File:
        # The guards are in the hooks, so a plug-in's file of that name must not replace them.
        return read(CORE if module == "hooks" else folder, module)

    def follow(lines: list[Line], module: str = "") -> None:
        text = "\n".join(line.text for line in lines)
        wanted = re.findall(r"modules\['([\w.]+)'\]\.(\w+)", text)
        for other, offer in wanted:
            if offer not in find(other).offers:
                raise LookupError(f"{module or name} uses {offer}, which {other} does not offer as `{offer} = {offer}`")
            used.setdefault(other, set()).add(offer)
        own = find(module).definitions if module else {}
        for other, word in [
            *wanted,
            *((module, word) for word in re.findall(r"(?<![\w'])(?<![^.]\.)\w+", text) if word in own),
        ]:
            if (other, word) not in kept:
                kept.add((other, word))
                follow(find(other).definitions[word], other)

    follow(script)
    loader = [Line("local modules = {}"), Line("local function load_module(module_name)")]
    for module in sorted(used, key=lambda module: (module not in _MOST_LOADED, module)):
        offers = used[module]
        definitions = find(module).definitions.items()
        loader.append(Line(f"if module_name == '{module}' then"))
        loader += dict.fromkeys(line for word, lines in definitions if (module, word) in kept for line in lines)
        loader.append(Line(f"return {{ {', '.join(f'{offer} = {offer}' for offer in sorted(offers))} }} end"))
    loader += [Line("end"), Line(_ON_FIRST_USE)]
    return [Line(f"-- {name}: linked"), *read(CORE, "prelude").code, *(loader if used else ()), *script]


def _former_prelude(name: str, folder: str) -> list[Line]:
    """Another package's script that requires nothing gets the names that all scripts had until 0.14.0."""
    if folder.startswith((CORE, "stage5_ops.")) or read(folder, name).requires:
        return []
    has_shared = "shared" in snapshot(folder)
    return read(CORE, "lib.former_prelude").code + (read(folder, "shared").code if has_shared else [])
