"""Prepares Chinese pages for browsers, which show each line break in a paragraph as a space."""

import re

from markdown_it import MarkdownIt

PUNCTUATION = r"[\u2014\u2018-\u201d\u2026\u3000-\u303f\uff00-\uffef]"
NO_SPACE = re.compile(rf"[\u4e00-\u9fff]{{2}}|{PUNCTUATION}")
"""Finds neighbours without a space between them. A Chinese character and a Latin word have one."""
MARKUP = re.compile(r"\]\([^)]*\)|[*\[]")


def join_lines(markdown: str) -> str:
    """Return the text without the line breaks that would become wrong spaces. Code blocks and tables don't change."""
    lines = markdown.split("\n")
    tokens = MarkdownIt("commonmark").enable("table").parse(markdown)
    paragraphs = [token.map for token in tokens if token.type == "paragraph_open" and token.map]
    for start, end in reversed(paragraphs):
        for number in range(end - 1, start, -1):
            before, after = lines[number - 1], lines[number].lstrip(" >")
            if NO_SPACE.search(MARKUP.sub("", before)[-1:] + MARKUP.sub("", after)[:1]):
                lines[number - 1 : number + 1] = [before + after]
    return "\n".join(lines)
