"""The manual for `dts docs` and the console. A build copies its pages here; a checkout has them in docs/."""

import re
from dataclasses import dataclass
from pathlib import Path

FOLDER = Path(__file__).parent
_INDEX_ROW = re.compile(r"^\| \[(.+?)\]\((.+?)\) \| (.+) \|$", re.MULTILINE)
_PATH_ITEM = re.compile(r"^\d+\. \[(.+?)\]\((.+?)\): (.+)$", re.MULTILINE)
INDEXES = ("index", "index.zh-CN")
"""The pages that only list other pages."""


@dataclass(frozen=True, slots=True)
class Page:
    """A page as an index lists it. `path` is relative to docs/."""

    title: str
    path: str
    subject: str

    @property
    def name(self) -> str:
        """The name for `dts docs`."""
        return page_name(self.path)


def page_name(path: str) -> str:
    """Return the name of a page in docs/ or docs/reference/, of the changelog or of the Chinese README."""
    name = path.removeprefix("../").removeprefix("docs/").removeprefix("reference/").removesuffix(".md")
    return name.lower() if name == "CHANGELOG" else name


def paths() -> dict[str, list[Page]]:
    """Return the four reading paths of docs/index.md by their headings, each with its pages in reading order."""
    sections = _index_sections().items()
    return {heading: pages for heading, section in sections if (pages := _listed(_PATH_ITEM, section))}


def groups() -> dict[str, list[Page]]:
    """Return all pages by their heading in docs/index.md, with a reading path first. The last group is `Chinese`."""
    sections = _index_sections().items()
    english = {heading: _listed(_PATH_ITEM, section) + _listed(_INDEX_ROW, section) for heading, section in sections}
    return {**english, "Chinese": _listed(_INDEX_ROW, text_of("index.zh-CN"))}


def _index_sections() -> dict[str, str]:
    parts = re.split(r"^## (.+)", text_of("index"), flags=re.MULTILINE)
    return dict(zip(parts[1::2], parts[2::2], strict=True))


def _listed(entry: re.Pattern[str], text: str) -> list[Page]:
    return [Page(*fields) for fields in entry.findall(text)]


def names() -> list[str]:
    """Return the names of all pages, like `runbooks`."""
    return sorted(_files())


def text_of(name: str) -> str:
    """Return the Markdown text of a page. Raises KeyError."""
    return _files()[name].read_text(encoding="utf-8")


def _files() -> dict[str, Path]:
    if (FOLDER / "index.md").exists():
        return {page_name(file.name): file for file in FOLDER.glob("*.md")}
    # hatch_build.py copies the same files. The reference of dts_client gets its text only when the site is built.
    checkout = FOLDER.parents[1]
    files = [*checkout.glob("docs/*.md"), *checkout.glob("docs/reference/*.md")]
    files += [checkout / "README.zh-CN.md", checkout / "CHANGELOG.md"]
    return {page_name(file.name): file for file in files if file.stem != "dts_client"}


def anchor_of(heading: str) -> str:
    """Return the anchor that GitHub gives to a heading with this text."""
    return re.sub(r"[^\w -]", "", heading.strip().lower()).replace(" ", "-")


def sections(text: str) -> dict[str, str]:
    """Return the sections of a page by their anchors, like `noleader` for "## NoLeader", including the headings."""
    from markdown_it import MarkdownIt

    lines, tokens = text.split("\n"), MarkdownIt("commonmark", {"html": False}).disable("inline").parse(text)
    starts = [token.map[0] for token in tokens if token.type == "heading_open" and token.map]
    found: dict[str, str] = {}
    for start, end in zip(starts, [*starts[1:], len(lines)], strict=False):
        anchor = anchor_of(lines[start].lstrip("#"))
        found.setdefault(anchor, "\n".join(lines[start:end]).rstrip() + "\n")
    return found
