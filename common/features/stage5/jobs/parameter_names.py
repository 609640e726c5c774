"""The names of the parameters of jobs and steps."""

import re
from collections.abc import Iterable

from common.text.phrases import Phrase

_PARAMETER_NAME = "[A-Za-z][A-Za-z0-9_]{0,62}"


def variable_of(name: str) -> str:
    """Return the environment variable of a parameter."""
    return f"PARAM_{name.upper()}"


def check_names(names: Iterable[str]) -> None:
    """Raise ValueError unless each name gives a variable of its own."""
    seen: dict[str, str] = {}
    for name in names:
        if not re.fullmatch(_PARAMETER_NAME, name):
            raise ValueError(
                Phrase(
                    f"{name[:70]!r} can't be the name of a parameter: use up to 63 letters (A to Z), "
                    "digits and '_', with a letter first",
                    "job.param-name",
                    name[:70],
                )
            )
        if (other := seen.setdefault(variable_of(name), name)) != name:
            raise ValueError(
                Phrase(
                    f"{other!r} and {name!r} would both be {variable_of(name)}: rename one",
                    "job.param-twice",
                    other,
                    name,
                )
            )
