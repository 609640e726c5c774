"""Reads the parts of the documentation that tests check."""

import re
import shutil
import subprocess
from pathlib import Path

ROOT = Path(__file__).parents[2]


def markdown_files() -> list[Path]:
    """Return the Markdown files that git tracks, or all outside of hidden folders and build/ if there is no git."""
    if shutil.which("git") and (ROOT / ".git").exists():
        listed = subprocess.run(["git", "ls-files", "-z", "*.md"], cwd=ROOT, capture_output=True, text=True, check=True)
        files = [ROOT / name for name in listed.stdout.split("\0")]
    else:
        files = [*ROOT.glob("*.md"), *ROOT.glob("[!.]*/**/*.md")]
    return sorted(file for file in files if file.is_file() and not file.is_relative_to(ROOT / "build"))


def between(page: Path, name: str) -> str:
    """Return the text between `<!-- name, … -->` and `<!-- /name -->` on a page."""
    text = page.read_text()
    begin = text.index("-->\n", text.index(f"<!-- {name},")) + len("-->\n")
    return text[begin : text.index(f"<!-- /{name} -->")].strip()


def yaml_blocks(text: str) -> list[str]:
    """Return the examples in YAML of a page, also those that a shell writes into a file."""
    return re.findall(r"(?:```yaml|\.yaml <<'\w+')\n(.*?)(?:```|\nEND|\nEOF)", text, re.DOTALL)
