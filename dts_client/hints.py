"""Finds the classes that annotations name, and rebuilds their instances. Internal.

Like encoding.py, it needs only the standard library of CPython 3.9. An annotation is read only where a value needs it,
so names under TYPE_CHECKING in other places do no harm, and most calls import neither `inspect` nor `typing`.
"""

from __future__ import annotations

import sys
from functools import lru_cache

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from inspect import Signature
    from typing import Any

    Scope = dict[Any, Any]
    """The names that an annotation may use, and a Hint for each type variable."""
    Option = tuple[Any, list["Hint"]]
    """One member of a union, and its type arguments. An undefined name is text, and a Literal's value a tuple."""

UNSET = "$unset"
"""Lists the fields of a pydantic model that were not set, for `exclude_unset`."""
_CHANGED = "If the class has changed, keep it compatible with the values that were sent before"


class EncodingError(ValueError):
    """A value can't be encoded or rebuilt. The arguments are its place and the problem."""

    def __str__(self) -> str:
        return f"{self.args[0][:200]}: {self.args[1]}"


class Hint:
    """An annotation, which is read when it is first needed."""

    def __init__(self, read: Callable[[], Iterable[Option]]) -> None:
        self._read = read
        self._options: list[Option] | None = None

    @staticmethod
    def of(annotation: Any, scope: Scope | None = None) -> Hint:
        return Hint(lambda: _options(annotation, scope or {}))

    @staticmethod
    def of_argument(function: Any, key: int | str, offset: int = 0) -> Hint:
        """Return the hint for the argument with this keyword, or this position plus `offset`."""
        return Hint(lambda: _of_function(function, key + offset if isinstance(key, int) else key))

    @staticmethod
    def of_result(function: Any) -> Hint:
        return Hint(lambda: _of_function(function, None))

    def options(self) -> list[Option]:
        if self._options is None:
            self._options = list(self._read())
        return self._options

    def in_list(self) -> Hint:
        """Return the hint for a list of such values."""
        return Hint(lambda: [(list, [self])])

    def item(self, at: int) -> Hint:
        """Return the hint for an item of a list, tuple or set."""
        return self._inner(lambda kind, args: args[at : at + 1] if kind is tuple and _is_fixed(args) else args[:1])

    def key(self) -> Hint:
        return self._inner(lambda _, args: args[:1])

    def entry(self, key: Any) -> Hint:
        """Return the hint for a value of a dict or TypedDict."""
        return self._inner(
            lambda kind, args: [_fields(kind, *args).get(key)] if hasattr(kind, "__total__") else args[1:]
        )

    def _inner(self, choose: Callable[[Any, list[Hint]], Iterable[Hint | None]]) -> Hint:
        def read() -> Iterator[Option]:
            for kind, args in self.options():
                if isinstance(kind, str):
                    yield kind, []
                else:
                    yield from (option for hint in choose(kind, args) if hint for option in hint.options())

        return Hint(read)

    @staticmethod
    def is_address(kind: type) -> bool:
        """Return whether it is a class of IP addresses or of pydantic's URLs, which is rebuilt from its text."""
        is_url = kind.__module__.startswith("pydantic") and hasattr(kind, "unicode_string")
        return is_url or kind.__module__ == "ipaddress"

    def address(self, text: str, where: str) -> Any:
        return self._only(self._classes(self.is_address, "an address", where), where)[0](text)

    def member(self, names: list[str], value: Any, where: str) -> Any:
        """Return the member of an enum. Name and value must both fit, because `auto()` renumbers members."""
        from enum import Enum

        classes = self._classes(lambda kind: issubclass(kind, Enum) or kind is type(value), "an enum", where)
        enums = [option for option in classes if issubclass(option[0], Enum)]
        if not enums:
            return value
        if not (fitting := [option for option in enums if _has_member(option[0], names, value)]):
            raise EncodingError(where, f"{_names(enums)} has no member {'|'.join(names)} with that value. {_CHANGED}")
        return self._only(fitting, where)[0](value)

    def instance(self, sent: dict[str, Any], decode: Callable[[Any, Hint, str], Any], where: str) -> Any:
        """Return a dataclass or model with these fields. As with `copy`, no __init__ or validator changes them."""
        values = {name: value for name, value in sent.items() if name != UNSET}
        classes = self._classes(lambda kind: _declared(kind) is not None, "a dataclass or model", where)
        if not (fitting := [option for option in classes if not _misfit(option, values)]):
            raise EncodingError(where, f"{'; '.join(_misfit(option, values) for option in classes)}. {_CHANGED}")
        exact = [option for option in fitting if _declared(option[0]).keys() == values.keys()]
        kind, args = self._only(exact or fitting, where)
        hints = _fields(kind, *args)
        values = {name: decode(value, hints.get(name, Hint(list)), f"{where}.{name}") for name, value in values.items()}
        return _model(kind, values, sent.get(UNSET, ())) if _is_model(kind) else _dataclass(kind, values)

    def _classes(self, fits: Callable[[type], bool], what: str, where: str) -> list[Option]:
        options = [(type(kind[0]) if isinstance(kind, tuple) else kind, args) for kind, args in self.options()]
        if found := [option for option in options if isinstance(option[0], type) and fits(option[0])]:
            return found
        if unknown := [kind for kind, _ in self.options() if isinstance(kind, str)]:
            advice = "Import it at the top of the module, and not under TYPE_CHECKING"
            raise EncodingError(where, f"its annotation {unknown[0]} is not defined at run time. {advice}")
        raise EncodingError(
            where, f"{what} is rebuilt by its annotation, which names no such class. Annotate its class"
        )

    def _only(self, options: list[Option], where: str) -> Option:
        if len({kind for kind, _ in options}) > 1:
            advice = "Annotate one class, or give each a field like kind: Literal['card']"
            raise EncodingError(where, f"it could be {_names(options)}. {advice}")
        return options[0]


def signature_of(function: Any, *, follow_wrapped: bool = True) -> Signature:
    """Like inspect.signature, which since Python 3.14 raises NameError for names under TYPE_CHECKING."""
    import inspect

    lazy = {"annotation_format": _forward_format()} if sys.version_info >= (3, 14) else {}
    return inspect.signature(function, follow_wrapped=follow_wrapped, **lazy)


def _forward_format() -> Any:
    return __import__("annotationlib").Format.FORWARDREF


def _of_function(function: Any, key: int | str | None) -> Iterator[Option]:
    import inspect

    try:
        signature, inner = signature_of(function), inspect.unwrap(function)
    except (TypeError, ValueError):
        # Some functions written in C have no signature.
        return
    inner = inspect.unwrap(getattr(inner, "func", inner))
    scope = getattr(inner, "__globals__", None) or _module_scope(getattr(inner, "__module__", ""))
    scope = {**scope, **{variable.__name__: variable for variable in getattr(inner, "__type_params__", ())}}
    if key is None:
        yield from _options(inner if isinstance(inner, type) else signature.return_annotation, scope)
        return
    for at, parameter in enumerate(signature.parameters.values()):
        kind = parameter.kind.name
        own, rest = (at, "VAR_POSITIONAL") if isinstance(key, int) else (parameter.name, "VAR_KEYWORD")
        if kind == rest or (own == key and rest.removeprefix("VAR_") in kind):
            for found, args in _options(parameter.annotation, scope):
                yield from args[0].entry(key).options() if _form(found) == "Unpack" else [(found, args)]
            return


def _module_scope(name: str) -> Scope:
    return getattr(sys.modules.get(name), "__dict__", {})


def _form(kind: Any) -> str:
    """Return the name of a special form, like Optional, whether it is from typing or from typing_extensions."""
    is_special = getattr(kind, "__module__", "") in ("typing", "typing_extensions", "types")
    return str(getattr(kind, "_name", None) or getattr(kind, "__name__", "")) if is_special else ""


def _options(annotation: Any, scope: Scope) -> Iterator[Option]:
    """Yield the members of a union. Text is read part by part: one part may be undefined, and 3.9 has no `|`."""
    import ast
    import typing
    from contextlib import suppress

    if hasattr(annotation, "__forward_arg__"):
        scope = {**scope, **_module_scope(getattr(annotation, "__forward_module__", ""))}
        # Since Python 3.14, this has the parts that are defined.
        scope.update(getattr(annotation, "__extra_names__", None) or {})
        annotation = annotation.__forward_arg__
    if isinstance(annotation, str):
        # An annotation may be any text.
        with suppress(SyntaxError):
            annotation = ast.parse(f"({annotation})", mode="eval").body
    if isinstance(annotation, ast.BinOp):
        yield from _applied(typing.Union, [annotation.left, annotation.right], scope)
    elif isinstance(annotation, ast.Subscript):
        args = annotation.slice.elts if isinstance(annotation.slice, ast.Tuple) else [annotation.slice]
        kind = _evaluated(annotation.value, scope)
        # A generic model makes a class for its arguments.
        yield from [(_evaluated(annotation, scope), [])] if _is_model(kind) else _applied(kind, args, scope)
    elif isinstance(annotation, ast.AST):
        found = _evaluated(annotation, scope)
        yield from [(found, [])] if found == ast.unparse(annotation) else _options(found, scope)
    elif isinstance(annotation, typing.TypeVar):
        limits = [annotation.__bound__, *annotation.__constraints__]
        yield from scope[annotation].options() if annotation in scope else _applied(typing.Union, limits, scope)
    else:
        yield from _applied(typing.get_origin(annotation) or annotation, typing.get_args(annotation), scope)


def _evaluated(node: Any, scope: Scope) -> Any:
    """Return the value of a name in an annotation, or the name as text. Linters hide names like Sequence."""
    import ast
    import typing
    from collections import ChainMap

    if not isinstance(node, ast.AST):
        return node
    try:
        return eval(ast.unparse(node), {}, ChainMap(scope, vars(typing)))  # noqa: S307
    except (NameError, AttributeError, TypeError):
        return ast.unparse(node)


def _applied(kind: Any, args: Any, scope: Scope) -> Iterator[Option]:
    """Yield the options of `kind[args]`."""
    from typing import get_origin

    form, hints = _form(kind), [Hint.of(arg, scope) for arg in args]
    if form in ("Union", "UnionType", "Optional"):
        yield from (option for hint in hints for option in hint.options())
    elif form in ("Annotated", "Final", "Required", "NotRequired", "ReadOnly", "Awaitable", "Coroutine") and hints:
        yield from hints[-1 if form == "Coroutine" else 0].options()
    elif form == "Literal":
        yield from (((_evaluated(arg, scope),), []) for arg in args)
    elif form == "Self":
        yield scope.get("__class__"), []
    elif hasattr(kind, "__supertype__"):
        yield from _options(kind.__supertype__, scope)
    elif type(kind).__name__ == "TypeAliasType":
        yield from _options(kind.__value__, {**_module_scope(kind.__module__), **_variables(kind, hints)})
    elif get_origin(kind) and getattr(kind, "__parameters__", ()):
        yield from _options(kind, {**scope, **_variables(kind, hints)})
    else:
        yield get_origin(kind) or kind, hints


def _variables(generic: Any, args: Iterable[Hint]) -> Scope:
    names = {variable.__name__: variable for variable in getattr(generic, "__type_params__", None) or ()}
    return {**names, **dict(zip(getattr(generic, "__parameters__", ()), args))}  # noqa: B905


def _is_fixed(args: list[Hint]) -> bool:
    return bool(args) and args[-1].options() != [(..., [])]


@lru_cache(256)
def _fields(kind: Any, *args: Hint) -> dict[str, Hint]:
    """Return the hints for the fields of a class, including those of its bases."""
    nested = {name: value for name, value in vars(kind).items() if isinstance(value, type)}
    scope = {**_module_scope(kind.__module__), kind.__name__: kind, **nested, "__class__": kind}
    scope.update(_variables(kind, args))
    if _is_model(kind):
        return {name: Hint.of(field.annotation, scope) for name, field in kind.model_fields.items()}
    hints: dict[str, Hint] = {}
    for base in reversed(vars(kind).get("__orig_bases__", kind.__bases__)):
        for parent, parent_args in _options(base, scope):
            hints.update(_fields(parent, *parent_args) if hasattr(parent, "__dataclass_fields__") else {})
    own = vars(kind).get("__annotations__", {})
    if sys.version_info >= (3, 14):
        own = __import__("annotationlib").get_annotations(kind, format=_forward_format())
    return {**hints, **{name: Hint.of(annotation, scope) for name, annotation in own.items()}}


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


def _is_model(kind: Any) -> bool:
    return "pydantic.main" in sys.modules and hasattr(kind, "model_construct")


def _declared(kind: Any) -> Any:
    """Return the fields of a dataclass or pydantic model by their names; None for other classes."""
    if _is_model(kind):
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
    if _is_model(kind):
        unset = [name for name in declared if name not in value.model_fields_set]
        return {**(value.model_extra or {}), **fields, **({UNSET: unset} if unset else {})}
    return fields


def _misfit(option: Option, values: dict[str, Any]) -> str:
    """Return why the class can't have exactly these fields, or ''."""
    from dataclasses import MISSING

    kind = option[0]
    declared, is_model = _declared(kind), _is_model(kind)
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
    for name, hint in _fields(option[0], *option[1]).items():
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
    model = kind.model_construct(_fields_set=values.keys() - unset, **values)
    # An alias may be the name of another field, and model_post_init may have changed a field again.
    vars(model).update((name, value) for name, value in values.items() if name in kind.model_fields)
    return model
