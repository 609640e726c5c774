"""Finds and rewrites the generated blocks of a page.

A block starts with the line `<!-- make reference: NAME ARGUMENTS -->`, and ends with `<!-- /reference -->`. Its text is
committed, so `dts docs` and a repository browser show it without a build.
"""

import re
from collections.abc import Callable, Iterable, Mapping, Sequence

from tests.support.doc_pages import markdown_files

PAGES = markdown_files()
_START, _END = "<!-- make reference", "<!-- /reference -->"
_BLOCK = re.compile(rf"^{_START}: ([\w -]+) -->\n.*?^{_END}$", re.MULTILINE | re.DOTALL)


def regenerated(text: str, generators: Mapping[str, Callable[..., str]]) -> str:
    """Return the page with new text in each block. Raises ValueError for a malformed or unknown block."""
    if not text.count(_START) == text.count(_END) == len(_BLOCK.findall(text)):
        raise ValueError(f"each block needs a line `{_START}: NAME -->` and a line `{_END}`")

    def block(found: re.Match[str]) -> str:
        name, *arguments = found[1].split()
        if name not in generators:
            raise ValueError(f"unknown block {name!r}; use one of {', '.join(generators)}")
        return f"{_START}: {found[1]} -->\n\n{generators[name](*arguments)}\n\n{_END}"

    return _BLOCK.sub(block, text)


def table(head: Sequence[str], rows: Iterable[Sequence[object]]) -> str:
    """Return a Markdown table."""
    first, *others = (f"| {' | '.join(map(_cell, row))} |" for row in (head, *rows))
    return "\n".join([first, "|" + "---|" * len(head), *others])


def _cell(value: object) -> str:
    parts = " ".join(str(value).split()).replace("|", r"\|").split("`")
    # Outside of code, a browser would take <id> for a tag.
    parts[::2] = [part.replace("<", "&lt;") for part in parts[::2]]
    return "`".join(parts)
