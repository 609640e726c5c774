"""Regular expressions of text parameters. Internal.

Python's `re` can take exponential time, so one value could block a server. pydantic's engine, Rust's `regex`, takes
linear time. It has no look-around and no backreferences.
"""

from functools import lru_cache

from pydantic_core import SchemaError, SchemaValidator, core_schema

MAX_PATTERN = 500


def check_pattern(pattern: str) -> str:
    """Return the pattern if it is valid. Raises ValueError."""
    try:
        # Also alone, because `a)|(b` is valid only between the brackets of `anchored`.
        _compiled(pattern)
        _compiled(anchored(pattern))
    except SchemaError as error:
        why = str(error).splitlines()[-1].strip().removeprefix("SchemaError: ").removeprefix("error: ")
        raise ValueError(f"is not a valid regular expression: {why}") from None
    return pattern


def anchored(pattern: str) -> str:
    """Return an expression that matches only whole texts."""
    return f"^(?:{pattern})$"


def matches(pattern: str, text: str) -> bool:
    """Return whether the whole text matches a valid pattern."""
    return _compiled(anchored(pattern)).isinstance_python(text)


@lru_cache(256)
def _compiled(pattern: str) -> SchemaValidator:
    return SchemaValidator(core_schema.str_schema(pattern=pattern, regex_engine="rust-regex"))
