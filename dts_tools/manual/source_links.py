"""Makes links to the repository's files work in the site, which has only pages."""

import re
from pathlib import Path

from dts_tools.manual.listings import source_page

LINK = re.compile(
    r"^```(?s:.*?)^```|\[(?P<label>[^\[\]]+)\]\((?P<path>[\w./-]+)(?:#(?:L(?P<line>\d+))?[\w-]*)?\)", re.MULTILINE
)
"""A relative link. Code blocks match without the groups, so that they are skipped."""
SHOWN_SUFFIXES = {".py", ".lua", ".yml", ".yaml", ".toml", ".java"}


def with_source_pages(root: Path, site: Path, page: str, text: str) -> str:
    """Write a page into `site` for each source file that a text links, and return the text with links to those pages.

    `page` is the path of the text. A link to anything else that only the repository has, like a folder, becomes plain
    text. A link to a missing file stays, so that the check of the site finds it.
    """

    def replace(link: re.Match[str]) -> str:
        if not link["path"]:
            return link[0]
        target = ((root / page).parent / link["path"]).resolve()
        if not (target.exists() and target.is_relative_to(root)):
            return link[0]
        file = target.relative_to(root).as_posix()
        if (site / file).is_file():
            return link[0]
        if target.suffix not in SHOWN_SUFFIXES:
            return link["label"]
        (site / file).parent.mkdir(parents=True, exist_ok=True)
        (site / f"{file}.md").write_text(source_page(root, file), encoding="utf-8")
        anchor = f"#line-{target.stem}-{link['line']}" if link["line"] else ""
        return f"[{link['label']}]({link['path']}.md{anchor})"

    return LINK.sub(replace, text)
