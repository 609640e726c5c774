"""Reads a script file that somebody submits: its text, its task type and its name."""

from pathlib import PurePath

from common.text.decoding import coding_of, decode_text, detect_encoding, interpreter_of, normalize_script
from common.text.errors import BadText
from dts_client.errors import InvalidTask

_PYTHON = frozenset({".py", ".pyw"})
_OTHERS = {
    **dict.fromkeys((".js", ".cjs", ".mjs"), "node"),
    **dict.fromkeys((".pl", ".pm"), "perl"),
    ".rb": "ruby",
    ".php": "php",
    ".lua": "lua",
    ".r": "Rscript",
    ".tcl": "tclsh",
    ".jl": "julia",
    ".ts": "deno",
    ".bash": "bash",
    ".zsh": "zsh",
    ".ksh": "ksh",
    ".fish": "fish",
    ".csh": "csh",
    ".ps1": "pwsh",
    **dict.fromkeys((".bat", ".cmd", ".vbs", ".exe"), ""),
    ".java": "-S java --source 17",
    **dict.fromkeys((".jar", ".go", ".c", ".cpp", ".rs", ".sql", ".ipynb", ".json", ".yaml", ".yml"), ""),
}
"""File name suffixes that `sh` can't run, with their interpreter; empty if a first line can't name it."""
_GUESSES = ("gb2312", "cp1252", "latin-1")
"""Encodings to try for scripts that are not UTF-8. A wrong guess only affects display; latin-1 decodes any byte."""
LONGEST_NAME = 200
"""The longest name of a task, in characters."""


def read_script(data: bytes) -> tuple[str, str]:
    """Return the text of a script, and its encoding unless that is UTF-8 or shown by a byte-order mark.

    Encoding the text again gives the same bytes. A script may name its encoding (`# coding: gbk`). Raises BadText if
    the byte-order mark is wrong, or if it is a binary file.
    """
    if detect_encoding(data) != "utf-8":
        return decode_text(data, "the script"), ""
    if b"\0" in data:
        raise BadText(
            "it has NUL bytes, so it is not a script. To run a program, copy it to the agents' machines and submit its "
            "path"
        )
    if data.isascii():
        return data.decode(), ""
    for encoding in (coding_of(data) or "utf-8", "utf-8", *_GUESSES):
        try:
            text = data.decode(encoding)
            if text.encode(encoding) == data:
                return text, "" if encoding == "utf-8" else encoding
        except (UnicodeError, LookupError):
            continue
    raise AssertionError("latin-1 decodes every byte")


def script_type(file_name: str, text: str) -> str:
    """Return the task type for a script file. Raises InvalidTask if its interpreter is unknown."""
    suffix = PurePath(file_name).suffix.lower()
    if suffix in _PYTHON:
        return "PYTHON"
    if suffix in _OTHERS and not interpreter_of(normalize_script(text)):
        program = _OTHERS[suffix]
        example = f". Such a line is #!/usr/bin/env {program}" if program else ""
        raise InvalidTask(f"no type for {suffix}; give the script a first line, or use --type{example}")
    return "SHELL"


def task_name_from_file(file_name: str) -> str:
    """Return a task name from a file name: invisible characters are replaced, and long names are cut."""
    name, _ = read_script(PurePath(file_name).name.encode(errors="surrogateescape"))
    name = "".join(letter if letter.isprintable() else "_" for letter in name)
    if len(name) <= LONGEST_NAME:
        return name
    suffix = PurePath(name).suffix[:20]
    return f"{name[: LONGEST_NAME - len(suffix) - 1]}…{suffix}"
