"""Takes enums, dataclasses and pydantic models apart, and rebuilds them as the class that a Hint names.

Like encoding.py, it needs only the standard library of CPython 3.9.
"""

# ruff: noqa: TID252

from __future__ import annotations

import sys
from contextlib import suppress

from .hints import Hint, field_hints, is_pydantic
from .marks import UNSET

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable
    from typing import Any

    from .hints import Option

_CHANGED = "If the class has changed, keep it compatible with the values that were sent before"


class EncodingError(ValueError):
    """A value can't be encoded or rebuilt. The arguments are its place and the problem."""

    def __str__(self) -> str:
        return f"{self.args[0][:200]}: {self.args[1]}"


def place_of(key: int | str) -> str:
    """Return the name of an argument in messages."""
    return f"args[{key}]" if isinstance(key, int) else f"kwargs[{key!r:.50}]"


def has_fields(kind: type) -> bool:
    """Return whether it is a dataclass or the class of a pydantic model."""
    return _declared(kind) is not None


def is_address(kind: type) -> bool:
    """Return whether it is a class of IP addresses or of pydantic's URLs, which is rebuilt from its text."""
    if kind.__module__.startswith("pydantic"):
        return hasattr(kind, "unicode_string") or kind.__name__.startswith("IPvAny")
    return kind.__module__ == "ipaddress"


def rebuild_address(hint: Hint, text: str, where: str) -> Any:
    """Return the IP address or URL with this text."""
    classes, fitting = _classes(hint, is_address, "an address", where), []
    for option in classes:
        with suppress(ValueError):
            fitting += [option] if str(option[0](text)) == text else []
    return _only(fitting or classes, where)[0](text)


def rebuild_member(hint: Hint, names: list[str], value: Any, where: str) -> Any:
    """Return the member of an enum. Name and value must both fit, because `auto()` renumbers members."""
    from enum import Enum

    classes = _classes(hint, lambda kind: issubclass(kind, Enum) or kind is type(value), "an enum", where)
    enums = [option for option in classes if issubclass(option[0], Enum)]
    if not enums:
        return value
    if not (fitting := [option for option in enums if _has_member(option[0], names, value)]):
        raise EncodingError(where, f"{_names(enums)} has no member {'|'.join(names)} with that value. {_CHANGED}")
    return _only(fitting, where)[0](value)


def rebuild_instance(hint: Hint, sent: dict[str, Any], decode: Callable[[Any, Hint, str], Any], where: str) -> Any:
    """Return a dataclass or model with these fields. As with `copy`, no __init__ or validator changes them."""
    values = {name: value for name, value in sent.items() if name != UNSET}
    classes = _classes(hint, has_fields, "a dataclass or model", where)
    if not (fitting := [option for option in classes if not _misfit(option, values)]):
        raise EncodingError(where, f"{'; '.join(_misfit(option, values) for option in classes)}. {_CHANGED}")
    exact = [option for option in fitting if _declared(option[0]).keys() == values.keys()]
    kind, args = _only(exact or fitting, where)
    hints = field_hints(kind, *args)
    values = {name: decode(value, hints.get(name, Hint(list)), f"{where}.{name}") for name, value in values.items()}
    return _model(kind, values, sent.get(UNSET, ())) if is_pydantic(kind) else _dataclass(kind, values)


def _classes(hint: Hint, fits: Callable[[type], bool], what: str, where: str) -> list[Option]:
    options = [(type(kind[0]) if isinstance(kind, tuple) else kind, args) for kind, args in hint.options()]
    if found := [option for option in options if isinstance(option[0], type) and fits(option[0])]:
        return found
    if unknown := [kind for kind, _ in hint.options() if isinstance(kind, str)]:
        advice = "Import it at the top of the module, and not under TYPE_CHECKING"
        raise EncodingError(where, f"its annotation {unknown[0]} is not defined at run time. {advice}")
    advice = "Annotate its class"
    if " args[" in f" {where}":
        advice += ". If a decorator adds arguments, pass this one by keyword"
    raise EncodingError(where, f"{what} is rebuilt by its annotation, which names no such class. {advice}")


def _only(options: list[Option], where: str) -> Option:
    if len({kind for kind, _ in options}) > 1:
        advice = "Annotate one class, or give each a field like kind: Literal['card']"
        raise EncodingError(where, f"it could be {_names(options)}. {advice}")
    return options[0]


def _names(options: list[Option]) -> str:
    return " or ".join(dict.fromkeys(kind.__name__ for kind, _ in options))


def names_of(member: Any) -> list[str]:
    """Return the name of an enum's member, or the names in a combination of flags."""
    members = type(member).__members__
    if member._name_ in members or not isinstance(member, sys.modules["enum"].Flag):
        return [member._name_]
    return [name for name, flag in members.items() if flag in member]


def _has_member(kind: Any, names: list[str], value: Any) -> bool:
    try:
        member = kind(value)
        # A renamed member may have kept its old name as an alias.
        return member.value == value and all(kind[name] is member or _has_flag(member, kind[name]) for name in names)
    except (ValueError, KeyError, TypeError):
        return False


def _has_flag(member: Any, flag: Any) -> bool:
    return isinstance(member, sys.modules["enum"].Flag) and flag in member


def _declared(kind: Any) -> Any:
    """Return the fields of a dataclass or pydantic model by their names; None for other classes."""
    if is_pydantic(kind):
        return kind.model_fields
    if hasattr(kind, "__dataclass_fields__"):
        return {field.name: field for field in sys.modules["dataclasses"].fields(kind)}
    return None


def fields_of(value: Any, where: str) -> dict[str, Any] | None:
    """Return the data of a dataclass or pydantic model; None for other values. Raises EncodingError."""
    kind = type(value)
    if (declared := _declared(kind)) is None:
        return None
    for name in getattr(value, "__dict__", ()):
        is_cache = type(getattr(kind, name, None)).__name__ == "cached_property"
        if name not in declared and not is_cache and not name.startswith("__"):
            advice = "Declare it as a field, in a dataclass with field(init=False), or make it a cached_property"
            raise EncodingError(where, f"the attribute {name} of {kind.__name__} would be lost. {advice}")
    if missing := [name for name in declared if not hasattr(value, name)]:
        raise EncodingError(where, f"the field {missing[0]} of {kind.__name__} has no value. Give it a default")
    fields = {name: getattr(value, name) for name in declared}
    if is_pydantic(kind):
        unset = [name for name in declared if name not in value.model_fields_set]
        return {**(value.model_extra or {}), **fields, **({UNSET: unset} if unset else {})}
    return fields


def _misfit(option: Option, values: dict[str, Any]) -> str:
    """Return why the class can't have exactly these fields, or ''."""
    from dataclasses import MISSING

    kind = option[0]
    declared, is_model = _declared(kind), is_pydantic(kind)
    if (unknown := values.keys() - declared) and not (is_model and kind.model_config.get("extra") == "allow"):
        return f"{kind.__name__} has no field {min(unknown)}"
    for name, field in declared.items():
        # __post_init__ would compute a field with init=False, so its default is not its value.
        required = (
            field.is_required() if is_model else not field.init or field.default is field.default_factory is MISSING
        )
        if required and name not in values:
            return f"the value lacks the field {name} of {kind.__name__}"
    return _wrong_literal(option, values)


def _wrong_literal(option: Option, values: dict[str, Any]) -> str:
    """Check the fields that are annotated only with Literal, because they distinguish classes with the same fields."""
    for name, hint in field_hints(option[0], *option[1]).items():
        value = values.get(name)
        if isinstance(value, dict) and value.get("$dts") == "enum":
            value = value["value"][1]
        kinds = [kind for kind, _ in hint.options()] if isinstance(value, (str, int)) else []
        is_literal = kinds and all(isinstance(kind, tuple) for kind in kinds)
        if is_literal and value not in [getattr(kind[0], "value", kind[0]) for kind in kinds]:
            return f"the field {name} is not one of the values that {option[0].__name__} allows"
    return ""


def _dataclass(kind: Any, values: dict[str, Any]) -> Any:
    instance = object.__new__(kind)
    for name, field in _declared(kind).items():
        if name not in values:
            values[name] = field.default_factory() if callable(field.default_factory) else field.default
        object.__setattr__(instance, name, values[name])
    return instance


def _model(kind: Any, values: dict[str, Any], unset: Iterable[str]) -> Any:
    """Do what model_construct does. That takes no field `cls`, confuses aliases, and repeats model_post_init."""
    from copy import deepcopy

    model, sent = object.__new__(kind), {name: values[name] for name in kind.model_fields if name in values}
    fields = vars(model)
    for name, field in kind.model_fields.items():
        data = {"validated_data": fields} if hasattr(field, "default_factory_takes_validated_data") else {}
        fields[name] = sent[name] if name in sent else field.get_default(call_default_factory=True, **data)
    object.__setattr__(model, "__pydantic_fields_set__", values.keys() - unset)
    if not kind.__pydantic_root_model__:
        extra = {name: value for name, value in values.items() if name not in sent}
        object.__setattr__(model, "__pydantic_extra__", extra if kind.model_config.get("extra") == "allow" else None)
        object.__setattr__(model, "__pydantic_private__", None)
    if kind.__private_attributes__ or len(sent) < len(fields):
        # It sets private attributes, and may compute new fields. Its changes to the other fields are undone.
        before = deepcopy(sent)
        model.model_post_init(None)
        vars(model).update({name: value if value == before[name] else before[name] for name, value in sent.items()})
        object.__setattr__(model, "__pydantic_fields_set__", values.keys() - unset)
    return model
