"""Types for JSON objects."""

from typing import Any

Document = dict[str, Any]
"""A JSON object whose fields are not declared."""


class ApiField:
    """The arguments of pydantic's Field for a key of a TypedDict, like `Annotated[bool, ApiField(default=False)]`.

    Only the OpenAPI document uses them. Unlike Field, this class can be imported without loading pydantic.
    """

    def __init__(self, **options: Any) -> None:
        self.options = options
