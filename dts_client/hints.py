"""Finds the classes that annotations name.

Like encoding.py, it needs only the standard library of CPython 3.9. An annotation is read only where a value needs it,
so names under TYPE_CHECKING in other places do no harm, and most calls import neither `inspect` nor `typing`.
"""

# ruff: noqa: TID252

from __future__ import annotations

import sys
from functools import lru_cache

from .outcomes import FROM_TEXT

TYPE_CHECKING = False
if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Iterator
    from inspect import Signature
    from typing import Any

    Scope = dict[Any, Any]
    """The names that an annotation may use, and a Hint for each type variable."""
    Option = tuple[Any, list["Hint"]]
    """One member of a union, and its type arguments. An undefined name is text, and a Literal's value a tuple."""


class Hint:
    """An annotation, which is read when it is first needed."""

    def __init__(self, read: Callable[[], Iterable[Option]]) -> None:
        self._read = read
        self._options: list[Option] | None = None
        self._classes: list[type] | None = None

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

    def classes(self) -> list[type]:
        """Return the class of each option, or `object` for an option that `isinstance` can't check."""
        if self._classes is None:
            try:
                self._classes = [_class_of(kind) for kind, _ in self.options()]
                isinstance(self, tuple(self._classes))
            except Exception:  # noqa: BLE001 - an annotation may be any expression, and a class may forbid isinstance
                self._classes = [object]
        return self._classes

    def in_list(self) -> Hint:
        """Return the hint for a list of such values."""
        return Hint(lambda: [(list, [self])])

    def item(self, at: int) -> Hint:
        """Return the hint for an item of a list, tuple or set."""

        def choose(kind: Any, args: list[Hint]) -> Iterable[Hint | None]:
            if is_named_tuple(kind):
                return map(field_hints(kind, *args).get, kind._fields[at : at + 1])
            return args[at : at + 1] if kind is tuple and _is_fixed(args) else args[:1]

        return self._inner(choose)

    def key(self) -> Hint:
        return self._inner(lambda kind, args: [] if hasattr(kind, "__total__") else args[:1])

    def entry(self, key: Any) -> Hint:
        """Return the hint for a value of a dict or TypedDict."""
        return self._inner(
            lambda kind, args: [field_hints(kind, *args).get(key)] if hasattr(kind, "__total__") else args[1:]
        )

    def _inner(self, choose: Callable[[Any, list[Hint]], Iterable[Hint | None]]) -> Hint:
        def read() -> Iterator[Option]:
            for kind, args in self.options():
                if isinstance(kind, str):
                    yield kind, []
                else:
                    yield from (option for hint in choose(kind, args) if hint for option in hint.options())

        return Hint(read)


def _class_of(kind: Any) -> Any:
    if kind is None or isinstance(kind, tuple):
        kind = type(kind and kind[0])
    if isinstance(kind, str) and (module := FROM_TEXT.get(name := kind.rpartition(".")[2])):
        # Linters move these imports under TYPE_CHECKING.
        return getattr(__import__(module), name) if kind in (name, f"{module}.{name}") else object
    if not isinstance(kind, type) or getattr(kind, "_is_protocol", False):
        return object
    # `inspect` has the class for a missing annotation, and classes like pydantic's EmailStr have no instances.
    if kind.__module__.partition(".")[0] in ("inspect", "typing", "typing_extensions", "pydantic"):
        return object
    return dict if hasattr(kind, "__total__") else kind


def is_named_tuple(kind: Any) -> bool:
    """Return whether it is a class that NamedTuple or namedtuple has made, or a subclass of one."""
    return isinstance(kind, type) and issubclass(kind, tuple) and hasattr(kind, "_make")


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
        yield from [(_evaluated(annotation, scope), [])] if is_pydantic(kind) else _applied(kind, args, scope)
    elif isinstance(annotation, ast.AST):
        found = _evaluated(annotation, scope)
        yield from [(found, [])] if found == ast.unparse(annotation) else _options(found, scope)
    elif isinstance(annotation, typing.TypeVar):
        limits = annotation.__constraints__ or [annotation.__bound__ or object]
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
    # An alias like `list[T] | None` has the name of its form, so this comes first.
    if get_origin(kind) and getattr(kind, "__parameters__", ()):
        yield from _options(kind, {**scope, **_variables(kind, hints)})
    elif form in ("Union", "UnionType", "Optional"):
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
    else:
        yield get_origin(kind) or kind, hints


def _variables(generic: Any, args: Iterable[Hint]) -> Scope:
    names = {variable.__name__: variable for variable in getattr(generic, "__type_params__", None) or ()}
    return {**names, **dict(zip(getattr(generic, "__parameters__", ()), args))}  # noqa: B905


def _is_fixed(args: list[Hint]) -> bool:
    return bool(args) and args[-1].options() != [(..., [])]


@lru_cache(256)
def field_hints(kind: Any, *args: Hint) -> dict[str, Hint]:
    """Return the hints for the fields of a class, including those of its bases."""
    nested = {name: value for name, value in vars(kind).items() if isinstance(value, type)}
    scope = {**_module_scope(kind.__module__), kind.__name__: kind, **nested, "__class__": kind}
    scope.update(_variables(kind, args))
    if is_pydantic(kind):
        return {name: Hint.of(field.annotation, scope) for name, field in kind.model_fields.items()}
    hints: dict[str, Hint] = {}
    for base in reversed(vars(kind).get("__orig_bases__", kind.__bases__)):
        for parent, parent_args in _options(base, scope):
            has_fields = hasattr(parent, "__dataclass_fields__") or is_named_tuple(parent)
            hints.update(field_hints(parent, *parent_args) if has_fields else {})
    own = vars(kind).get("__annotations__", {})
    if sys.version_info >= (3, 14):
        own = __import__("annotationlib").get_annotations(kind, format=_forward_format())
    return {**hints, **{name: Hint.of(annotation, scope) for name, annotation in own.items()}}


def is_pydantic(kind: Any) -> bool:
    """Return whether it is the class of a pydantic model."""
    return "pydantic.main" in sys.modules and hasattr(kind, "model_construct")
