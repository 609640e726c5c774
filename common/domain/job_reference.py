"""The fields with which a schedule or a task of a workflow names a job. Only stage 5 has jobs. Internal."""

import re
from typing import Annotated, Any

from pydantic import Field, StringConstraints

JobName = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
Params = Annotated[dict[str, Any], Field(max_length=100)]
"""Values by the names of the job's parameters. The job checks them."""
_BOOLEANS = {"true": True, "yes": True, "on": True, "false": False, "no": False, "off": False}


def value_of(kind: str | None, text: str) -> str | int | bool:
    """Convert typed text to a value for a parameter of this type. Invalid text stays, so that it is refused."""
    if kind == "integer" and re.fullmatch(r"[-+]?(0|[1-9][0-9]{0,30})", text.strip()):
        return int(text)
    return _BOOLEANS.get(text.strip().lower(), text) if kind == "boolean" else text
