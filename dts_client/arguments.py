"""Encodes the arguments of a call, and checks that they reach the function as they are."""

import json
from collections.abc import Collection, Mapping
from typing import Any

from dts_client.conversions import restored
from dts_client.encoding import Encoder, check_same, decode
from dts_client.errors import InvalidTask
from dts_client.hints import Hint
from dts_client.names import called_function
from dts_client.objects import EncodingError, place_of

MAX_BYTES, MAX_ITEMS = 1_000_000, 10_000
"""The server's limits for the arguments of a call, and for the items of `map`."""


class Placeholder:
    """Stands for a value that is known only when a workflow runs."""

    def __bool__(self) -> bool:
        raise self._too_early()

    def __str__(self) -> str:
        raise self._too_early()

    def _too_early(self) -> InvalidTask:
        return InvalidTask(f"{self!r} has no value yet. Pass it to .step() of a function that uses the value")


def encode_argument(value: Any, hint: Hint | None, where: str) -> tuple[Any, bool]:
    """Return the value for JSON, and whether it is encoded. Plain JSON stays as it is, even if it looks like a mark.

    Raises InvalidTask if the value can't be sent, or if `hint` would not rebuild it.
    """
    encoder = Encoder()
    try:
        encoded = encoder.encode(value, where)
        if hint and encoder.needs_annotation:
            check_same(value, restored(decode(encoded, hint, where), hint), where)
    except EncodingError as error:
        raise InvalidTask(str(error)) from error.__cause__
    return (encoded, True) if encoder.kinds else (value, False)


def encode_arguments(
    function: object, args: Any, kwargs: Any, where: str = "", encoded: Collection[int | str] = (), *, first: int = 0
) -> dict[str, Any]:
    """Return the fields `args`, `kwargs` and `encoded` of a task, or no fields if all arguments are plain JSON.

    Raises InvalidTask; `where` is put before the argument's name. If `function` is only a name, its annotations are
    not checked. `encoded` lists the arguments that are encoded already. The function gets `first` others before them.
    """
    args, kwargs = () if args is None else args, {} if kwargs is None else kwargs
    if not (isinstance(args, list | tuple) and isinstance(kwargs, Mapping) and isinstance(encoded, list | tuple)):
        # The API reports fields of other types.
        return {}
    if odd := [key for key in kwargs if type(key) is not str]:
        raise InvalidTask(f"{where}kwargs: the key {odd[0]!r:.50} is not plain text. Use the name of a parameter")
    listed = list(encoded)

    def sent(key: int | str, value: Any) -> Any:
        if type(value) is int or (type(value) is str and value.isascii()):
            return value
        hint = Hint.of_argument(called_function(function), key, first) if callable(function) else None
        as_json, is_encoded = encode_argument(value, hint, where + place_of(key))
        if is_encoded and key not in encoded:
            listed.append(key)
        return as_json

    args, kwargs = [sent(*pair) for pair in enumerate(args)], {key: sent(key, value) for key, value in kwargs.items()}
    _check_size(args, kwargs, where)
    return {"args": args, "kwargs": kwargs, "encoded": listed} if listed else {}


def check_arguments(args: Any, kwargs: Any) -> None:
    """Raise InvalidTask unless the arguments are plain JSON."""
    if encoded := encode_arguments(None, args, kwargs).get("encoded"):
        advice = "Pass the task's fields as keywords or as a dict, so that the client encodes the value"
        raise InvalidTask(f"{place_of(encoded[0])}: a model takes only plain JSON. {advice}")


def _check_size(args: list[Any], kwargs: dict[str, Any], where: str) -> None:
    size = len(json.dumps([args, kwargs], ensure_ascii=False, separators=(",", ":")).encode(errors="replace"))
    if size > MAX_BYTES:
        raise InvalidTask(
            f"{where}the arguments have {size:,} bytes as JSON; at most {MAX_BYTES:,} are allowed. "
            "Store the data where the function can read it, and pass its id or path"
        )
