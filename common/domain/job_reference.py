"""The fields with which a schedule or a task of a workflow names a job. Only stage 5 has jobs. Internal."""

from typing import Annotated, Any

from pydantic import Field, StringConstraints

from common.domain.parameter_values import value_of

__all__ = ["JobName", "Params", "value_of"]

JobName = Annotated[str, StringConstraints(pattern=r"^[A-Za-z0-9][A-Za-z0-9._-]{0,62}$")]
Params = Annotated[dict[str, Any], Field(max_length=100)]
"""Values by the names of the job's parameters. The job checks them."""
