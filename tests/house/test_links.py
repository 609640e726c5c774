"""Links and paths in the documentation exist."""

import re
import subprocess
from pathlib import Path

import pytest

from tests.support.doc_pages import ROOT, markdown_files

PAGES = markdown_files()
LINK = re.compile(r"\]\((?!https?://|#)([^)#]+)(?:#[^)]*)?\)")
CODE_PATH = re.compile(r"`((?:benchmarks|common|docs|dts_tools|tests|stage\d_\w+)/[\w./-]*)`")


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_links_and_paths_exist(page: Path) -> None:
    text = page.read_text()
    missing = [link for link in LINK.findall(text) if not (page.parent / link).exists()]
    missing += [path for path in CODE_PATH.findall(text) if not (ROOT / path).exists()]
    assert missing == []


@pytest.mark.parametrize("page", sorted(ROOT.glob("stage*_*/README*.md")), ids=lambda page: str(page.relative_to(ROOT)))
def test_each_path_in_the_readme_of_a_stage_is_a_link(page: Path) -> None:
    text = page.read_text()
    assert [path[1] for path in CODE_PATH.finditer(text) if text[path.start() - 1] != "["] == []


def test_every_documented_make_target_exists() -> None:
    listed = subprocess.run(["make", "help"], cwd=ROOT, capture_output=True, text=True, check=True).stdout
    targets = set(re.findall(r"^  make (\w+)", listed, flags=re.MULTILINE))
    named = {name for page in PAGES for name in re.findall(r"(?:`|^)make ([a-z]+)", page.read_text(), re.MULTILINE)}
    assert named <= targets
