"""Chinese texts use the terms of their glossary, have no English sentences, and show the English pages' commands."""

import re
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from tests.support.doc_pages import ROOT, between, markdown_files

pytestmark = pytest.mark.long

GLOSSARY = ROOT / "docs/glossary.zh-CN.md"
PAGES = [page for page in markdown_files() if page.name.endswith(".zh-CN.md")]
CATALOGUES = sorted(
    file for top in ("dts_tools", "dts_simulation", "stage*_*") for file in ROOT.glob(f"{top}/**/*zh-CN.toml")
)
TERMS = {
    rejected: term.strip()
    for row in between(GLOSSARY, "terms").splitlines()[2:]
    for _, _, term, others, _ in [row.split("|")]
    for rejected in others.strip().split("、")
}
"""Each rejected word, and the term to use instead."""
BLOCK = re.compile(r"^```.*?^```", re.MULTILINE | re.DOTALL)
NOT_PROSE = re.compile(r"`[^`]*`|\{[^{}]*\}|\]\([^)]*\)|<!--.*?-->|^    .*|\bdts(?: [a-z][\w.#-]*)+", re.MULTILINE)
"""Code, values, addresses of links, comments, indented examples, and commands of dts."""
ENGLISH = re.compile(r"[A-Za-z]+(?:,? [A-Za-z]+){3,}|\b(?:the|an?|is|are|of|to|for|with|not) [a-z]+", re.ASCII)
"""Four words in a row, or two of which the first is one that names don't have."""
ENGLISH_LINK = re.compile(r"(?<!\[English)\]\((?!https?:)([^)#]+)(?<!\.zh-CN)\.md(?:#[^)]*)?\)(（英文）)?")
"""A link to an English page of dts: its path without `.md`, and its mark. The switch of languages needs no mark."""
IN_STEP = ["common/README", "docs/java", "docs/own-parts", "docs/reference/requirements", "docs/replay"]
"""Pages whose translations have every row and name of the English text."""


def test_chinese_texts_use_one_term_for_one_thing() -> None:
    assert [f"{place}: {mistake}" for place, text in _prose() for mistake in _synonyms(text)] == []


def test_chinese_texts_have_no_english_sentences() -> None:
    assert [f"{place}: {found}" for place, text in _prose() for found in ENGLISH.findall(text)] == []


def test_the_checks_find_mistakes_in_prose_and_leave_code_alone() -> None:
    assert list(_synonyms(_without_code("管理器和 task-manager"))) == [
        "管理器 → 任务管理器",
        "task-manager → 任务管理器",
    ]
    assert not list(_synonyms(_without_code("任务\n管理器在 /dts/task-manager/providers 注册，见 `task-manager`")))
    assert ENGLISH.search(_without_code("错误：the queue 已满"))
    assert not ENGLISH.search(_without_code("运行 `echo this is a test`"))


@pytest.mark.parametrize("name", ["README", "docs/guide", "examples/small-team/README", *IN_STEP])
def test_a_chinese_page_has_the_commands_and_output_of_the_english_one(name: str) -> None:
    """Other tests run those of the English page."""
    english, chinese = (ROOT / f"{name}.md").read_text(), (ROOT / f"{name}.zh-CN.md").read_text()
    assert _examples(chinese) == _examples(english)


@pytest.mark.parametrize("name", IN_STEP)
def test_a_translation_has_the_sections_rows_and_names_of_the_english_page(name: str) -> None:
    english = BLOCK.sub("", (ROOT / f"{name}.md").read_text())
    chinese = BLOCK.sub("", (ROOT / f"{name}.zh-CN.md").read_text())
    outline = re.compile(r"^(?:#+|\|)", re.MULTILINE)
    assert outline.findall(chinese) == outline.findall(english)
    assert set(re.findall(r"`[^`]+`", chinese)) == set(re.findall(r"`[^`]+`", english))


def test_links_lead_to_chinese_pages_or_are_marked_as_english() -> None:
    assert [f"{page}: {link}" for page in PAGES for link in _wrong_links(page.parent, page.read_text())] == []


def test_the_check_of_links_finds_a_missing_mark_and_an_unused_translation() -> None:
    right = "[English](guide.md) [指南](guide.zh-CN.md#备份) [作业](jobs.md#runs)（英文） ![图](images/a.webp)"
    wrong = "[作业](jobs.md#runs) [指南](guide.md)（英文）"
    assert list(_wrong_links(ROOT / "docs", right + wrong)) == [
        "write （英文） after the link to jobs.md",
        "link to guide.zh-CN.md",
    ]


@pytest.mark.parametrize("page", PAGES, ids=lambda page: str(page.relative_to(ROOT)))
def test_both_languages_link_to_each_other_at_the_top(page: Path) -> None:
    english = page.with_name(page.name.replace(".zh-CN", ""))
    assert f"]({english.name})" in "".join(page.read_text().splitlines()[:5])
    assert f"]({page.name})" in "".join(english.read_text().splitlines()[:5])


def _examples(page: str) -> list[str]:
    """Return the code blocks without their comments. Excerpts of the demo depend on the language."""
    return [re.sub(r"  +# .*", "", block) for block in BLOCK.findall(page) if not block.startswith("```text")]


def _wrong_links(folder: Path, text: str) -> Iterator[str]:
    for path, mark in ENGLISH_LINK.findall(text):
        if (folder / f"{path}.zh-CN.md").exists():
            yield f"link to {path}.zh-CN.md"
        elif not mark:
            yield f"write （英文） after the link to {path}.md"


def _synonyms(text: str) -> Iterator[str]:
    joined = re.sub(r"(?<=[一-鿿])\n(?=[一-鿿])", "", text)
    joined = joined.replace("执行节点（Agent）", "执行节点")  # The requirements introduce the term like this.
    for rejected, term in TERMS.items():
        # An English word may be a part of a path or key, and a Chinese one a part of the right term.
        pattern = rf"(?<![\w/.<-]){rejected}(?![\w/>:-])" if rejected.isascii() else rejected
        if re.search(pattern, joined.replace(term, "§") if rejected in term else joined, re.ASCII):
            yield f"{rejected} → {term}"


def _prose() -> Iterator[tuple[str, str]]:
    """Yield each Chinese text without its code, after the place where it is."""
    for page in PAGES:
        text = page.read_text()
        if page == GLOSSARY:
            text = re.sub(r"英文 [a-z -]+", "", text.replace(between(page, "terms"), ""))
        yield str(page.relative_to(ROOT)), _without_code(text)
    for file in CATALOGUES:
        yield from _texts(f"{file.relative_to(ROOT)} ", tomllib.loads(file.read_text()))


def _texts(place: str, tree: dict[str, Any]) -> Iterator[tuple[str, str]]:
    for name, value in tree.items():
        if isinstance(value, dict):
            yield from _texts(f"{place}{name}.", value)
        else:
            yield place + name, _without_code(str(value))


def _without_code(text: str) -> str:
    return NOT_PROSE.sub("§", BLOCK.sub("§", text))
