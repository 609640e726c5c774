"""Breaks a long command into lines that a shell still reads as that command."""

from rich.cells import cell_len, chop_cells

INDENT = "    "
NARROWEST = 20
"""On a terminal with fewer columns, a line has no room for both its indentation and its text."""


def continued(command: str, width: int) -> str:
    """Return the command in lines of at most `width` columns, joined by backslashes.

    A backslash does not continue a comment, so a comment that doesn't fit gets its own lines.
    """
    width = max(width, NARROWEST)
    positions = _break_positions(command)
    comment = next((index for index in positions if _begins_comment(command, index, positions)), None)
    if comment is not None and cell_len(command) > width:
        code = command[:comment].rstrip()
        lines = [continued(code, width)] if code else []
        return "\n".join([*lines, *_comment_lines(command[comment + 1 :], width)])
    lines = []
    start = 0
    prefix = ""
    while cell_len(prefix + command[start:]) > width:
        room = width - len(prefix) - len("'\\")
        fitting = [end for end in positions if start < end <= start + room and cell_len(command[start:end]) <= room]
        between_words = [end for end in fitting if positions[end] == INDENT and command[start:end].strip()]
        end = max(between_words or fitting)
        # A backslash has no effect within single quotes, so they are closed before it and opened again.
        lines.append(f"{prefix}{command[start:end]}{positions[end].strip()}\\")
        prefix = positions[end]
        start = end
    return "\n".join([*lines, prefix + command[start:]])


def _begins_comment(command: str, index: int, positions: dict[int, str]) -> bool:
    begins_word = index == 0 or positions[index] == INDENT
    return begins_word and command[index] == "#"


def _comment_lines(text: str, width: int) -> list[str]:
    start = f"{INDENT}#"
    lines = [start]
    for word in text.split():
        for piece in chop_cells(word, width - len(f"{start} ")):
            if cell_len(f"{lines[-1]} {piece}") > width:
                lines.append(start)
            lines[-1] += f" {piece}"
    return lines


def _break_positions(command: str) -> dict[int, str]:
    """Return the indexes at which a new line may begin, each with the prefix that such a line needs."""
    positions: dict[int, str] = {}
    closers = [""]
    escaped = False
    for index, character in enumerate(command):
        if escaped:
            escaped = False
            continue
        closer = closers[-1]
        positions[index] = _prefix(closer, after_blank=index - 1 in positions and command[index - 1] == " ")
        if character == closer:
            closers.pop()
        elif closer == "'":
            continue
        elif character == "\\":
            escaped = True
        elif command.startswith("$(", index):
            closers.append(")")
        elif character in "'\"" and closer != '"':
            closers.append(character)
    return positions


def _prefix(closer: str, *, after_blank: bool) -> str:
    if closer == "'":
        return "'"
    return INDENT if after_blank and closer != '"' else ""
