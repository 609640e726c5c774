"""Finds what the commands in learn.toml refer to: directly, or through the scripts and modules that they start."""

import ast
import os
import re
import warnings
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path

from dts_client.text import text_of
from dts_tools.course.folder import COMMANDS, StudentFolder
from dts_tools.course.program_files import LARGEST_SOURCE, is_file

_WORD = re.compile(r"[\w./*~$-]+")
_COMMENT = re.compile(r"(?<!\S)(#|//).*|^\s*/?\*.*", re.MULTILINE)
_STARTS_A_PROCESS = re.compile(r"\b(system|exec\w*|spawn\w*|[Pp]open|run|call|check_call|check_output)$")


@dataclass(frozen=True, slots=True)
class Reference:
    """A command, a script, or an import or string of a Python file. `file` is relative to the student's folder."""

    file: Path
    text: str
    is_command: bool = False

    @property
    def words(self) -> Sequence[str]:
        """The words that may be paths or modules."""
        return _WORD.findall(self.text)


def references(folder: StudentFolder) -> Sequence[Reference]:
    """Return the references without comments, at least one for each file that is reached.

    Only files in the folder are read. Raises NoFolder, BadFolder.
    """
    root = Path(os.path.realpath(folder.path))
    commands = [_COMMENT.sub("", command) for command in folder.commands().values()]
    found = [Reference(Path(COMMANDS), command, is_command=True) for command in commands]
    read = set()
    # The list grows during the loop.
    for reference in found:
        for path in paths_of(reference, root):
            if path not in read and path.is_relative_to(root) and is_file(path):
                read.add(path)
                found.append(Reference(path.relative_to(root), ""))
                found.extend(_read(path, root))
    return found


def paths_of(reference: Reference, root: Path) -> Iterator[Path]:
    """Yield the existing paths that a reference may mean, with links resolved."""
    directories = [root, (root / reference.file).parent]
    directories += [root / name for name in re.findall(r"\bcd\s+([\w./-]+)", reference.text)]
    for word in reference.words:
        module = word.strip(".").replace(".", "/")
        for directory in dict.fromkeys(directories):
            for name in (word, f"{module}.py", f"{module}/__init__.py", f"{module}/__main__.py"):
                if os.path.exists(directory / name):  # noqa: PTH110
                    yield Path(os.path.realpath(directory / name))


def _read(path: Path, root: Path) -> Sequence[Reference]:
    file = path.relative_to(root)
    try:
        text = text_of(path.read_bytes()) if path.stat().st_size <= LARGEST_SOURCE else ""
    except OSError, ValueError:
        return []
    if "\0" in text or path.suffix in (".md", ".txt", ".log", ".xml"):
        return []
    if path.suffix != ".py" and "python" not in text.partition("\n")[0]:
        return [Reference(file, _COMMENT.sub("", text), is_command=path.suffix in ("", ".sh", ".bash"))]
    try:
        with warnings.catch_warnings(action="ignore"):
            return list(_in_python(ast.parse(text), file))
    except SyntaxError, RecursionError, MemoryError:
        return [Reference(file, _COMMENT.sub("", text), is_command=path.suffix != ".py")]


def _in_python(tree: ast.Module, file: Path) -> Iterator[Reference]:
    docstrings = {node.value for node in ast.walk(tree) if isinstance(node, ast.Expr)}
    for node in ast.walk(tree):
        match node:
            case ast.Import(names):
                yield Reference(file, " ".join(alias.name for alias in names))
            case ast.ImportFrom(module, names):
                modules = [module or "", *(f"{module or ''}.{alias.name}" for alias in names)]
                yield Reference(file, " ".join(modules))
            # A string with spaces is a message, unless a call below runs it.
            case ast.Constant(str(text)) if node not in docstrings and len(text.split()) == 1:
                yield Reference(file, text)
            case ast.Call(function, arguments) if _STARTS_A_PROCESS.search(ast.unparse(function)):
                parts = [part for argument in arguments for part in ast.walk(argument)]
                words = [str(part.value) for part in parts if isinstance(part, ast.Constant)]
                yield Reference(file, " ".join(words), is_command=True)
