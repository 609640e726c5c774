"""Finds the paths that a task names, in its text alone."""

import re
from collections.abc import Iterator
from typing import Any

from common.domain.task import TaskSpec

_QUOTED_OR_COMMENT = re.compile(r"""("[^"\n]*"|'[^'\n]*')|(?<!\S)#.*""")
_PATH = re.compile(
    r"""
    ://[^\s'"]*                                                             # the rest of a URL
    | (?P<home>(?:(?<![\w/])~\w* | \$HOME | \$\{HOME\}) ["']?/(?=[^\s.]) ["']?[\w.+@%*/$-]*)
    | (?:\$\w+ | [})]) ["']?/[\w.+@%*/-]*                                   # it continues a value, as in "$DIR"/var
    | (?<![\w.*?/~\]]) (?P<absolute>/\w[\w.+@%*/-]{0,4096})
    """,
    re.VERBOSE,
)
_SETS_HOME = re.compile(r"\bHOME=")


def named_paths(spec: TaskSpec) -> Iterator[str]:
    """Yield the absolute paths and those in a home directory, as they are written.

    Comments, URLs and the hidden directories of a home are left out. So are the arguments of a Python function: paths
    are often data there, and a wrong one raises an exception.
    """
    if spec.http:
        return
    texts = list(spec.env.values())
    if spec.type != "CALL":
        commands = [_QUOTED_OR_COMMENT.sub(r"\1", text) for text in _texts_in(spec.content)]
        texts = [*commands, *_texts_in(spec.args), *_texts_in(spec.kwargs), *texts]
    text = "\n".join(texts)
    if "/" not in text:
        return
    has_own_home = "HOME" in spec.env or _SETS_HOME.search(text)
    for found in _PATH.finditer(text):
        if found["absolute"]:
            yield found["absolute"]
        elif found["home"] and not has_own_home:
            yield found["home"].replace('"', "").replace("'", "")


def _texts_in(value: Any) -> Iterator[str]:
    if isinstance(value, str):
        yield value
    elif isinstance(value, list | dict):
        for item in value.values() if isinstance(value, dict) else value:
            yield from _texts_in(item)
