"""Reads the parts of the documentation that tests check."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]


def between(page: Path, name: str) -> str:
    """Return the text between `<!-- name, … -->` and `<!-- /name -->` on a page."""
    text = page.read_text()
    begin = text.index("-->\n", text.index(f"<!-- {name},")) + len("-->\n")
    return text[begin : text.index(f"<!-- /{name} -->")].strip()


def yaml_blocks(text: str) -> list[str]:
    """Return the examples in YAML of a page, also those that a shell writes into a file."""
    return re.findall(r"(?:```yaml|\.yaml <<'\w+')\n(.*?)(?:```|\nEND|\nEOF)", text, re.DOTALL)
