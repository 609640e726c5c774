"""Finds the parts of a script in which its own shell expands variables."""

import re

from common.text.patterns import lazy_pattern

COMMENT = re.compile(r"^[ \t]*+#.*", re.MULTILINE)
_IN_CODE = lazy_pattern(
    r"""(?P<literal>\\.|'[^']*+'?|(?<![^\s;&|])#[^\n]*+)|\(\([^()]*+\)\)|<<<"""
    r"""|<<-?[ \t]*+(?P<quote>["'\\]?)(?P<mark>(?!\d)[\w.!-]++)["']?|["`()\n]""",
    re.DOTALL,
)
_IN_DOUBLE_QUOTES = lazy_pattern(r"""(?P<literal>\\.)|\$\(|["`]""", re.DOTALL)
_ESCAPED = lazy_pattern(r"\\.")
_LINE = lazy_pattern(r".*\n?")
_CLOSING = {'"': '"', "`": "`", "(": ")", "$(": ")"}


def expanded(script: str) -> str:
    """Return the script without comments, single-quoted text, escaped characters and quoted here-documents."""
    parts = []
    closing = [""]
    documents: list[re.Match[str]] = []
    position = 0
    while token := (_IN_DOUBLE_QUOTES if closing[-1] == '"' else _IN_CODE).search(script, position):
        parts.append(script[position : token.start()])
        parts.append("''" if token["literal"] else token[0])
        position = token.end()
        if token[0] == closing[-1]:
            closing.pop()
        elif token[0] in _CLOSING:
            closing.append(_CLOSING[token[0]])
        elif token.lastgroup == "mark":
            documents.append(token)
        elif token[0] == "\n":
            for document in documents:
                end = _end_of_document(script, position, document["mark"])
                if not document["quote"]:
                    parts.append(_ESCAPED.sub("''", script[position:end]))
                position = end
            documents.clear()
    return "".join(parts) + script[position:]


def _end_of_document(script: str, start: int, mark: str) -> int:
    return next((line.end() for line in _LINE.finditer(script, start) if line[0].strip() == mark), len(script))
