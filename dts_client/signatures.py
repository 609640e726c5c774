"""Matches the arguments of a call with the parameters of its function."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from typing import Any

from dts_client.arguments import Placeholder
from dts_client.errors import InvalidTask
from dts_client.hints import signature_of
from dts_client.names import unwrapped


def check_signature(function: Callable[..., Any], name: str, args: Sequence[Any], kwargs: Mapping[str, Any]) -> None:
    """Raise TypeError if the function does not take these arguments."""
    try:
        # Another decorator may add arguments itself, so only the outermost signature is certain.
        signature = signature_of(unwrapped(function), follow_wrapped=False)
    except ValueError:
        # Some functions written in C have none.
        return
    try:
        signature.bind(*args, **kwargs)
    except TypeError as error:
        raise TypeError(f"{name}: {error}") from None


def by_keyword(
    function: Callable[..., Any], name: str, args: Sequence[Any], kwargs: Mapping[str, Any]
) -> tuple[Sequence[Any], Mapping[str, Any]]:
    """Return the same arguments, with keywords from the first placeholder on: agents pass `params` by keyword."""
    first = next((at for at, value in enumerate(args) if isinstance(value, Placeholder)), None)
    if first is None:
        return args, kwargs
    for follow_wrapped in (False, True):
        with suppress(TypeError, ValueError):
            signature = signature_of(unwrapped(function), follow_wrapped=follow_wrapped)
            signature.bind(*args, **kwargs)
            parameters = list(signature.parameters.values())[first : len(args)]
            if all(parameter.kind is parameter.POSITIONAL_OR_KEYWORD for parameter in parameters):
                keywords = dict(zip((parameter.name for parameter in parameters), args[first:], strict=True))
                return args[:first], {**keywords, **kwargs}
    raise InvalidTask(
        f"{name}: results and items are passed by keyword, and args[{first}] has none. "
        "Pass it as name=step, to a function with named parameters instead of *args or /"
    )
