"""Finds constants that look like references to steps or parameters."""

import re
from collections.abc import Container, Iterator, Mapping

from common.features.admission.mistake import Mistake, Path
from common.text.phrases import phrase
from common.text.syntax.expansion import COMMENT

Sources = Mapping[str, Container[str]]
"""The names that a reference could have after `task`, and after `from`."""
_SOURCE_KEY = re.compile(
    r"(?:\$|from[_-]?)?(?:task|step|need|param|parameter)s?|(?:\$|from[_-]?)(?:job|output|result|ref|input)s?"
    r"|\$?(?:value_?)?from|form|taks|tsak",
    re.IGNORECASE,
)
"""Keys like `job` and `output` are missing, because ordinary data has them too."""
_BESIDE_SOURCE = frozenset({"at", "default", "path", "key", "field", "output"})
_IN_QUOTES = re.compile(r"""\{ ?["']?(\w{1,20})["']?: ?["']?([\w.-]{1,100})["']?(?:, ?["']?at\b[^{}]{1,200})? ?\}""")
_STEP_TEMPLATE = re.compile(
    r"(?:\{\{|\$[({]) ?(?:(?:steps|tasks|needs|jobs)\.)?([\w-]{1,100})\.(?:output|result|stdout)"
    r"""|\{\{ ?(?:outputs\.|\w{1,20}\.xcom_pull\((?:task_ids=)?["'])([\w-]{1,100})"""
)
"""How GitHub Actions, Argo, Tekton, Dagu, Ansible, Kestra and Airflow name the value of a step."""


def plain_references(path: Path, values: object, sources: Sources) -> Iterator[Mistake]:
    """Yield the constants in a field that look like a reference to one of the sources, at any depth."""
    english = "is passed as plain data. To pass the value of {}, write `NAME: {}` directly in `params`"
    parts = values.items() if isinstance(values, dict) else enumerate(values) if isinstance(values, list) else ()
    whole = isinstance(values, str) or (path[-1] == "default" and bool(_names_in(values)))
    for value_path, value in [(path, values)] if whole else (((*path, str(at)), to) for at, to in parts):
        meant = [(key, name) for name in _names_in(value) for key in sources if name in sources[key]]
        for key, name in meant[:1]:
            why = phrase("job.plain-reference", english, repr(name), f"{{{key}: {name}}}")
            if path[0] == "task":
                text = "is passed as plain data. The task of a job gets {} as a keyword argument, or in {}"
                why = phrase("job.plain-parameter", text, repr(name), f"$PARAM_{name.upper()}")
            yield Mistake(value_path, name, why)
        if not meant and isinstance(value, dict | list):
            yield from plain_references(value_path, value, sources)


def _names_in(value: object) -> list[str]:
    """Return the names that a value would refer to if it were a reference."""
    # A subclass of str is a real reference, which a job fills in.
    if type(value) is str:
        if not (quoted := _IN_QUOTES.fullmatch(value)):
            if not any(word in value for word in ("output", ".result", ".stdout", "xcom_pull")):
                return []
            return [found[1] or found[2] for found in _STEP_TEMPLATE.finditer(COMMENT.sub("", value))]
        value = {quoted[1]: quoted[2]}
    if not isinstance(value, dict) or len(value.keys() - _BESIDE_SOURCE) > 1:
        return []
    return [name for key, name in value.items() if isinstance(name, str) and _SOURCE_KEY.fullmatch(str(key))]
