"""Checks a file like server.env, and refuses the lines that systemd would silently misread.

systemd reads the file, and a service only gets the result. So each unit runs this module first, as a program.
"""

import re
import sys
from collections.abc import Iterator
from pathlib import Path

from common.domain.errors import BadSetting
from dts_client.text import encoding_of

_ENTRY = re.compile(
    r"""
    [ \t]* (?:
        (?P<comment> [#;] .* )
      | (?P<name> [^=\n]* ) = [ \t]*
        (?P<quoted> (?: '[^']*' [ \t]* | "(?: [^"\\] | \\(?s:.) )*" [ \t]* )* )
        (?P<plain> (?: [^\\\n] | \\(?s:.) )* \\? )
      | (?P<other> .* )
    ) (?: \n | \Z )
    """,
    re.VERBOSE,
)
"""A comment, a setting or another line, as systemd parses them. Quotes and backslashes continue a value."""
_SWALLOWED = re.compile(r"\n[ \t]*[A-Za-z_]\w*[ \t]*=[^=\n]")
"""A setting inside another value. The padding of Base64 does not match."""


def check_environment_file(path: Path) -> None:
    """Raise BadSetting with the first mistake and its line, but never with a value. Raises OSError."""
    data = path.read_bytes()
    if not encoding_of(data).startswith("utf-8") or b"\0" in data:
        raise BadSetting(f"{path} is UTF-16 or binary, which systemd can't read. Save it as UTF-8")
    # The byte order mark stays, because systemd doesn't remove it either. Comments may be in any encoding.
    text = re.sub(r"\r\n?", "\n", data.decode(errors="surrogateescape"))
    for entry in _ENTRY.finditer(text):
        if mistake := next(_mistakes(entry), ""):
            line = text.count("\n", 0, entry.start()) + 1
            raise BadSetting(f"{path}, line {line}: {mistake}")


def names_in(text: str) -> set[str]:
    """Return the variables that have a value in the text of an environment file."""
    return set(re.findall(r"""^[ \t]*(?:export )?(\w+)[ \t]*=[ \t'"]*[^\s'"]""", text, re.MULTILINE))


def _mistakes(entry: re.Match[str]) -> Iterator[str]:
    line = entry[0].strip()
    if entry["comment"] and entry["comment"].endswith("\\"):
        yield "systemd can take the next line for a part of this comment. Remove the backslash at its end"
    if line.removeprefix("\ufeff")[:1] in ("", "#", ";"):
        return
    if line.startswith("\ufeff"):
        yield "systemd ignores a setting after a byte order mark. Save the file as UTF-8 without one (BOM)"
    elif re.match(r"export\s", line):
        yield "systemd ignores a line with `export`. Write it as NAME=value"
    elif not re.fullmatch(r"[A-Za-z_][A-Za-z0-9_]*[ \t]*", entry["name"] or ""):
        yield "systemd ignores this line. Write it as NAME=value, or begin it with # for a comment"
    else:
        yield from _mistakes_of_value(entry["name"].strip(), entry["quoted"], entry["plain"], entry[0])


def _mistakes_of_value(name: str, quoted: str, plain: str, whole: str) -> Iterator[str]:
    is_unclosed = plain.startswith(("'", '"')) or ("\n" in quoted and plain.strip()) or _SWALLOWED.search(quoted)
    if is_unclosed:
        yield f"the quote in {name} is not closed, so systemd takes the next lines for its value. Close it"
    if _SWALLOWED.search(plain):
        yield f"the backslash after {name} makes the next setting a part of its value. Put the value in single quotes"
    if re.search(r"\s#", plain) or (plain.startswith("#") and f"={plain}" not in whole):
        yield (
            f"systemd takes the comment after {name} for a part of its value. Move the comment to a line of its own. "
            "If the # belongs to the value, put the value in single quotes"
        )
    if plain.startswith(("“", "‘", "„")):
        yield f"systemd keeps the typographic quotes of {name} in its value. Replace them with '"
    if re.search("[\udc80-\udcff]", whole):
        yield f"the value of {name} is not UTF-8. Save the file as UTF-8"


def main(paths: list[str]) -> int:
    """Check those of the files that exist, and return the exit code."""
    try:
        for path in filter(Path.exists, map(Path, paths)):
            check_environment_file(path)
    except (BadSetting, OSError) as error:
        sys.stderr.write(f"error: {error}\n")
        return 2
    return 0


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
