"""Joins a script with the modules that it requires, because Redis takes one text and has no `require`. Internal.

Redis runs that whole text in each call, which creates all its functions again. So the modules are the branches of one
function, and a branch runs only when its module is first used. It has only the definitions that the script can reach.
"""

import re
from functools import cache
from importlib.resources import files
from typing import NamedTuple

CORE = __name__.rpartition(".")[0]
_REQUIRE = re.compile(r"local (\w+) = require '([\w.]+)'")
_DEFINITION = re.compile(r"local (?:function )?(\w+(?:, \w+)*)")
_ON_FIRST_USE = "setmetatable(modules, { __index = function(t, name) t[name] = load_module(name) return t[name] end })"


class Line(NamedTuple):
    """A line of Lua, and the file and line that it comes from."""

    text: str
    place: str = ""


class File:
    """A script or module. In its `code`, `Queue.ready` has become `modules['lib.queue'].ready`."""

    def __init__(self, folder: str, name: str) -> None:
        path = f"{name.replace('.', '/')}.lua"
        text = files(folder).joinpath(path).read_text("utf-8")
        # A hook is a plain definition, with both words in its name.
        text = re.sub(r"\bHooks\.(\w+)\.", r"Hooks.\1_", text)
        text = re.sub(r"(?m)^(function )?Hooks\.", r"local \1", text) if name == "hooks" else text
        self.requires = dict(_REQUIRE.findall(text))
        for variable, module in self.requires.items():
            text = re.sub(rf"\b{variable}\.", f"modules['{module}'].", text)
        text, *offered = re.split(r"\nreturn \{((?:\s+\w+ = \w+,?)+)\s\}\n$", text)
        self.code = [
            Line(line, f"{folder.replace('.', '/')}/{path}:{number}")
            for number, line in enumerate(text.split("\n"), 1)
            if not _REQUIRE.match(line) and not (folder == CORE and re.match(r"\s*(--|$)", line))
        ]
        self.definitions = dict[str, list[Line]]()
        lines: list[Line] = []
        for line in self.code:
            if found := _DEFINITION.match(line.text):
                self.definitions |= dict.fromkeys(found[1].split(", "), lines := [])
            lines.append(line)
        self.offers = set(self.definitions if name == "hooks" else re.findall(r"(\w+) =", "".join(offered)))
        if not self.offers:
            # Another script can call a whole script.
            self.offers = {"run"}
            self.definitions = {"run": [Line("local function run(KEYS, ARGV)"), *self.code, Line("end")]}


@cache
def read(folder: str, name: str) -> File:
    """Return a file of this package, or else of the core. `name` is like lib.queue."""
    is_own = folder == CORE or files(folder).joinpath(f"{name}.lua").is_file()
    return File(folder, name) if is_own else read(CORE, name)


def link(name: str, folder: str = CORE) -> list[Line]:
    """Return the lines that Redis gets for a script. Raises LookupError if it uses what a module does not offer."""
    script = _former_prelude(name, folder) + read(folder, name).code
    used, kept = dict[str, set[str]](), set[tuple[str, str]]()

    def follow(lines: list[Line], module: str = "") -> None:
        text = "\n".join(line.text for line in lines)
        wanted = re.findall(r"modules\['([\w.]+)'\]\.(\w+)", text)
        for other, offer in wanted:
            if offer not in read(folder, other).offers:
                raise LookupError(f"{module or name} uses {offer}, which {other} does not offer")
            used.setdefault(other, set()).add(offer)
        own = read(folder, module).definitions if module else {}
        for other, word in [*wanted, *((module, word) for word in re.findall(r"(?<![\w.'])\w+", text) if word in own)]:
            if (other, word) not in kept:
                kept.add((other, word))
                follow(read(folder, other).definitions[word], other)

    follow(script)
    loader = [Line("local modules = {}"), Line("local function load_module(module_name)")]
    for module, offers in sorted(used.items()):
        definitions = read(folder, module).definitions.items()
        loader.append(Line(f"if module_name == '{module}' then"))
        loader += dict.fromkeys(line for word, lines in definitions if (module, word) in kept for line in lines)
        loader.append(Line(f"return {{ {', '.join(f'{offer} = {offer}' for offer in sorted(offers))} }} end"))
    loader += [Line("end"), Line(_ON_FIRST_USE)]
    return [Line(f"-- {name}: linked"), *read(CORE, "prelude").code, *(loader if used else ()), *script]


def _former_prelude(name: str, folder: str) -> list[Line]:
    """Another package's script that requires nothing gets the names that all scripts had until 0.14.0."""
    if folder.startswith((CORE, "stage5_ops.")) or read(folder, name).requires:
        return []
    has_shared = files(folder).joinpath("shared.lua").is_file()
    return read(CORE, "lib.former_prelude").code + (read(folder, "shared").code if has_shared else [])
