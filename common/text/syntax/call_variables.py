"""How the field `http` names variables and parameters.

The process of a call gets a copy of this file, so it can import only the standard library.
"""

import re
from collections.abc import Container, Iterator

VARIABLE = re.compile(r"\$(?:([A-Za-z_]\w*)|\{(\w+)\})", re.ASCII)
_LOOKALIKE = re.compile(
    r"[$#]\{[\w .:-]{1,60}\}|\$?\{\{[\w .-]{1,60}\}\}|\{from: ?\w{1,70}\}|@option\.\w{1,70}@|\$\(date\b[^()]{0,60}\)"
    r"|\$([A-Za-z_]\w*)|\{(\w+)\}|\$\((\w+)\)|%(\w{3,70})%|(?<=/):(\w+)",
    re.ASCII,
)


def parameter_in(value: object) -> str:
    """Return the name in {from: NAME}, or '' for other values. {from: 2027-01-01} and {from: a, to: b} are data."""
    if not isinstance(value, dict) or len(value) != 1:
        return ""
    name = value.get("from")
    return name if isinstance(name, str) and re.fullmatch(r"[A-Za-z][A-Za-z0-9_]*", name) else ""


def variables_in(text: str) -> list[str]:
    """Return the name of each $NAME and ${NAME}."""
    return [found[1] or found[2] for found in VARIABLE.finditer(text)]


def unfilled_in(text: str, variables: Container[str]) -> Iterator[str]:
    """Yield all that looks like a variable, but stays as it is in a task with these variables."""
    for found in _LOOKALIKE.finditer(text):
        if any(name in variables for name in variables_in(found[0])):
            continue
        word = "".join(found.groups(""))
        # OData's $filter and GraphQL's {id} are no mistakes, unless the task has such a value.
        if not word or re.match(r"\$[A-Z]", found[0]) or meant_variable(word, variables):
            yield found[0]


def meant_variable(word: str, variables: Container[str]) -> str:
    """Return the variable for a word like `day`, or ''."""
    parameter = f"PARAM_{word.upper().removeprefix('PARAM_')}"
    return next((name for name in (word, parameter) if name in variables), "")
