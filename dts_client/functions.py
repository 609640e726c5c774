"""submittable: a decorator for functions that also run as tasks."""

# mypy objects to the `self` of the overloads for async functions, but applies them correctly.
# mypy: disable-error-code="misc"

from __future__ import annotations

import sys
from collections.abc import Callable, Coroutine, Iterable, Mapping, Sequence
from functools import update_wrapper
from typing import TYPE_CHECKING, Any, Concatenate, Generic, ParamSpec, Protocol, Self, TypeVar, Unpack, overload

from dts_client.mistakes import discards_result, refuse
from dts_client.names import Wrapper, call_of, options_of, unwrapped
from dts_client.options import Options, check_options, check_shared, keep_running_code, merged

if TYPE_CHECKING:
    # The agents load this with the functions, and need no HTTP library.
    from dts_client.client import Client
    from dts_client.function_task import FunctionTask
    from dts_client.steps import Step

P = ParamSpec("P")
Q = ParamSpec("Q")
R = TypeVar("R")
A = TypeVar("A")
B = TypeVar("B")
C = TypeVar("C")
T = TypeVar("T")
T_co = TypeVar("T_co", covariant=True)
_Async = Coroutine[Any, Any, T]
"""What an `async` function returns. Its task returns T, so each method has an overload for it."""


class _List(Protocol[T_co]):
    """A covariant list. Sequence would also accept a text for a list of texts."""

    def pop(self, index: int, /) -> T_co: ...


class Function(Wrapper, Generic[P, R]):
    """A function that runs here when it is called, and as a task on an agent when it is submitted."""

    def __init__(self, function: Callable[P, R], fields: Mapping[str, Any], client: Client | None = None) -> None:
        check_options(fields, Options.__optional_keys__, getattr(function, "__qualname__", "submittable"))
        update_wrapper(self, unwrapped(function))
        self._function: Callable[P, R] = unwrapped(function)
        self._fields = merged(options_of(function), fields)
        keep_running_code(fields)
        self._client: Client | None = client or (vars(function)["_client"] if isinstance(function, Function) else None)

    def __call__(self, /, *args: P.args, **kwargs: P.kwargs) -> R:
        return self._function(*args, **kwargs)

    def __get__(self, instance: object, owner: type | None = None) -> Any:
        # The result must remember its object or class. A plain method would forward `submit` without them.
        bind = getattr(self._function, "__get__", None)
        bound = bind(instance, owner) if bind else self._function
        return self if bound is self._function else Function(bound, self._fields, self._client)

    @overload
    def submit(self: Callable[..., _Async[T]], /, *args: P.args, **kwargs: P.kwargs) -> FunctionTask[T]: ...
    @overload
    def submit(self, /, *args: P.args, **kwargs: P.kwargs) -> FunctionTask[R]: ...

    def submit(self: Any, /, *args: Any, **kwargs: Any) -> FunctionTask[Any]:
        """Submit a task that calls the function with these arguments, and return it. They are sent as JSON.

        Raises TypeError if the arguments don't fit, InvalidTask if the agent would not get this function or these
        arguments, and the errors of `Client.submit`.
        """
        from dts_client.function_task import default_client, function_task
        from dts_client.hints import Hint
        from dts_client.signatures import check_signature

        check_signature(self, call_of(self, args, kwargs)[0], args, kwargs)
        client = self._client or default_client()
        return function_task(client.call(self, *args, **kwargs), client, Hint.of_result(self))

    @overload
    async def asubmit(self: Callable[..., _Async[T]], /, *args: P.args, **kwargs: P.kwargs) -> FunctionTask[T]: ...
    @overload
    async def asubmit(self, /, *args: P.args, **kwargs: P.kwargs) -> FunctionTask[R]: ...

    async def asubmit(self: Any, /, *args: Any, **kwargs: Any) -> FunctionTask[Any]:
        """Like `submit`, for asyncio."""
        import asyncio

        submitted: FunctionTask[Any] = await asyncio.to_thread(self.submit, *args, **kwargs)
        return submitted

    # Python's types can't say "each argument, or a step of it", so the first three are spelled out, and two for lists.
    @overload
    def step(self: Callable[..., _Async[T]], /, *args: P.args, **kwargs: P.kwargs) -> Step[T]: ...
    @overload
    def step(self, /, *args: P.args, **kwargs: P.kwargs) -> Step[R]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, Q], _Async[T]], a: Step[A], /, *args: Q.args, **kwargs: Q.kwargs
    ) -> Step[T]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, Q], object], a: Step[A], /, *args: Q.args, **kwargs: Q.kwargs
    ) -> Step[R]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, B, Q], _Async[T]],
        a: A | Step[A],
        b: Step[B],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[T]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, B, Q], object], a: A | Step[A], b: Step[B], /, *args: Q.args, **kwargs: Q.kwargs
    ) -> Step[R]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, B, C, Q], _Async[T]],
        a: A | Step[A],
        b: B | Step[B],
        c: Step[C],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[T]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, B, C, Q], object],
        a: A | Step[A],
        b: B | Step[B],
        c: Step[C],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[R]: ...
    @overload
    def step(
        self: Callable[Concatenate[list[A], Q], _Async[T]],
        a: _List[A | Step[A]],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[T]: ...
    @overload
    def step(
        self: Callable[Concatenate[list[A], Q], object],
        a: _List[A | Step[A]],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[R]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, list[B], Q], _Async[T]],
        a: A | Step[A],
        b: _List[B | Step[B]],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[T]: ...
    @overload
    def step(
        self: Callable[Concatenate[A, list[B], Q], object],
        a: A | Step[A],
        b: _List[B | Step[B]],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[R]: ...

    def step(self: Any, /, *args: Any, **kwargs: Any) -> Step[Any]:
        """Return this call as a step of a workflow. An argument that is a step is replaced by that step's result.

        So is each step in a list. Nothing is sent yet. Raises TypeError and InvalidTask, like `submit`.
        """
        from dts_client.steps import Step

        return Step(self, args, kwargs, self._client)

    @overload
    def map(
        self: Callable[Concatenate[A, Q], _Async[T]],
        items: Iterable[A] | Step[Sequence[A]],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[list[T]]: ...
    @overload
    def map(
        self: Callable[Concatenate[A, Q], object],
        items: Iterable[A] | Step[Sequence[A]],
        /,
        *args: Q.args,
        **kwargs: Q.kwargs,
    ) -> Step[list[R]]: ...

    def map(self: Any, items: object, /, *args: Any, **kwargs: Any) -> Step[Any]:
        """Return a step with a task for each item. Its result is the list of their results, in order.

        The item is the function's first argument. The other arguments are the same for all items.
        """
        from dts_client.steps import map_step

        return map_step(self, items, args, kwargs, self._client)

    def options(self, *, client: Client | None = None, **fields: Unpack[Options]) -> Self:
        """Return the same function with other fields for its tasks, like `charge.options(delay=60).submit(17)`."""
        changed = type(self)(self, fields, client)
        if discards_result(sys._getframe(1)):  # noqa: SLF001
            name = getattr(self, "__name__", "function")
            advice = f"Write {name}.options(...).submit(...) or {name}.options(...).step(...)"
            refuse(f"this .options() does not change {name}, because it returns a copy that nothing keeps. {advice}")
        return changed


class _Decorator(Protocol):
    @overload
    def __call__(self, function: Callable[P, R], /) -> Function[P, R]: ...
    @overload
    def __call__(self, *, client: Client | None = None, **fields: Unpack[Options]) -> _Decorator: ...


@overload
def submittable(function: Callable[P, R], /) -> Function[P, R]: ...
@overload
def submittable(*, client: Client | None = None, **fields: Unpack[Options]) -> _Decorator: ...


def submittable(function: Callable[..., Any] | None = None, /, *, client: Client | None = None, **fields: Any) -> Any:
    """Decorate a function, so that `charge.submit(17)` runs it as a task. `charge(17)` still runs it here.

    `fields` are those of its tasks, like `@submittable(retries=3, timeout=60)`. Without a `client`, tasks are sent to
    DTS_API_URL with DTS_API_TOKEN. To share options: `task = submittable(timeout=60)`, then `@task(retries=3)`.

    Without `files`, the agent imports the module from its working directory, its PYTHONPATH or its packages.
    It imports those in its DTS_PRELOAD only once, and starts each call as a copy of that process. So a value that
    such a module computes during its import, like a UUID, is the same in all calls.
    """
    if function is not None:
        check_shared(fields, getattr(function, "__qualname__", "submittable"))
        return Function(function, fields, client)

    def decorate(function: Callable[..., Any] | None = None, /, *, client: Client | None = client, **more: Any) -> Any:
        decorator: Callable[..., Any] = submittable
        return decorator(function, client=client, **merged(fields, more))

    return decorate
