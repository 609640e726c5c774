"""Step: a call of a function in a workflow. Steps build a plain workflow document, with `params` and `forEach`."""

# Steps read the private attributes of other steps.
# ruff: noqa: SLF001

from __future__ import annotations

import re
import sys
from collections import deque
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from copy import copy, deepcopy
from itertools import count, islice
from typing import TYPE_CHECKING, Any, Generic, Self, TypeVar, Unpack, cast

from dts_client.arguments import MAX_ITEMS, Placeholder, encode_argument, encode_arguments
from dts_client.errors import InvalidTask
from dts_client.fields import task_document
from dts_client.hints import Hint
from dts_client.list_params import MAX_PARAMS, argument_of
from dts_client.marks import has_marks
from dts_client.names import call_of, called_function, options_of
from dts_client.options import Composed, StepOptions, check_options, merged
from dts_client.signatures import by_keyword, check_signature
from dts_client.step_copies import Lineage
from dts_client.step_marks import item_names
from dts_client.step_values import as_constant, looks_like_reference, other_class

if TYPE_CHECKING:
    from dts_client.client import Client
    from dts_client.function_task import FunctionTask

T = TypeVar("T")
R_co = TypeVar("R_co", covariant=True)
_ONLY_FOR_TASKS = {
    "taskId": "Use .submit(workflow_id=...)",
    "requestId": "Use .submit(workflow_id=...)",
    "needs": "Use .after(other_step)",
}


class _Parameter(Placeholder):
    def __init__(self, name: str) -> None:
        self.name = name

    def __repr__(self) -> str:
        return f"param({self.name!r})"


class _WithDefault(Placeholder):
    def __init__(self, step: Step[object], default: object) -> None:
        self.step, self.default = step, default

    def __repr__(self) -> str:
        return f"{self.step!r}.value_or(...)"


class _List(Placeholder):
    def __init__(self, elements: Sequence[object]) -> None:
        self.elements = elements


class _Call:
    """Identifies one call of `step` or `map`. The copies of its step share it."""

    def __init__(self, function: str) -> None:
        self.function = function


_ITEM = _Parameter("item")


def param(name: str) -> Any:
    """Return a placeholder for a parameter of the job, as an argument of a step: `urls.step(param("day"))`.

    The value is converted to the argument's annotation if that is `date`, `Decimal`, a set or an enum.
    If a run leaves out an optional parameter, the function gets its own default.
    """
    return _Parameter(name)


class Step(Placeholder, Composed, Generic[R_co]):
    """A call that has not been submitted, from `Function.step` or `Function.map`.

    As an argument of another step, or in a list that is one, it stands for its result.
    The last step stands for the whole workflow.

    `after` and `options` return copies, and a workflow is refused if it has a step of which a copy was made.
    Several copies of one step all run. To run a call both with and without a change, write two steps.
    """

    def __init__(
        self, function: Callable[..., Any], args: Sequence[Any], kwargs: Mapping[str, Any], client: Client | None
    ) -> None:
        name = call_of(function, args, kwargs)[0]
        check_signature(function, name, args, kwargs)
        args, kwargs = list(map(_as_argument, args)), {key: _as_argument(value) for key, value in kwargs.items()}
        _, args, kwargs = call_of(function, *by_keyword(function, name, args, kwargs))
        self._function, self._called, self._client = name, called_function(function), client
        late = {key: value for key, value in kwargs.items() if isinstance(value, Placeholder)}
        if odd := [key for key in late if not re.fullmatch("[A-Za-z][A-Za-z0-9_]{0,62}", key)]:
            raise InvalidTask(f"{name}: {odd[0]} can't get a result or an item. Rename it to a name like page_2")
        constants = {key: value for key, value in kwargs.items() if key not in late}
        self._params = _params_of(self._called, late, f"{name}: ")
        call: dict[str, Any] = {"type": "CALL", "content": name, "args": args, "kwargs": constants}
        call |= encode_arguments(function, args, constants, f"{name}: ")
        # The server refuses such an argument as a misplaced reference, unless it is declared as encoded data.
        if data := [key for key, value in (*enumerate(args), *constants.items()) if looks_like_reference(value)]:
            call["encoded"] = list(dict.fromkeys([*call.get("encoded", ()), *data]))
        self._task = task_document(merged(options_of(function), call))
        self._items: Placeholder | list[Any] | None = None
        self._after: tuple[Step[object], ...] = ()
        self._undoes: tuple[Step[object], ...] = ()
        self._undone_by: tuple[Step[object], ...] = ()
        """Its rollbacks and clean-ups, which are in each workflow that has this step."""
        self._lineage = Lineage()
        self._followers = frozenset[str]()
        """The functions of the steps that were written to follow this one: for its failure, or in a discarded copy."""
        self._call = _Call(name)
        self._later = frozenset[_Call]()
        """All steps that were written to follow this one."""
        self._last: Step[object] | None = None
        """The last step of the workflow in which this one was sent."""
        self._check_needs()

    @property
    def value(self) -> R_co:
        """The step itself, typed as its result. Type checkers need it for keywords: `mail.step(text=report.value)`."""
        return cast("R_co", self)

    def value_or(self, default: T) -> R_co | T:
        """Like `value`, but `default` replaces the result if this step is skipped, fails or is cancelled.

        For a `map`, it replaces the result of each such item. It can be the `value` of another step.
        The step that gets it runs after a failure only with `when="always"`.
        """
        if isinstance(default, _Parameter):
            raise InvalidTask(f"{self._function}: value_or takes a constant or a step, not {default!r}")
        return cast("R_co", _WithDefault(self, _checked(default, None, f"{self._function}: value_or")))

    def options(self, **options: Unpack[StepOptions]) -> Self:
        """Return a copy with other options, like `size.map(urls).options(at_once=20)`. This step stays as it is.

        A rollback names its steps in `undoes`: `undeploy.step().options(when="failure", undoes=[deploy])`.
        A clean-up has `when="always"` instead. Create both before you submit the last step of the work.
        """
        check_options(options, StepOptions.__optional_keys__, self._function)
        if self._items is None and (options.get("at_once") or options.get("stop_after")):
            raise InvalidTask(f"{self._function}: at_once and stop_after are for many tasks. Set them on .map(items)")
        undoes = _undone_steps(options.pop("undoes", self._undoes), self._function)
        return self._copy("options", _task=task_document(merged(self._task, options)), _undoes=undoes)

    def after(self, *steps: Step[object]) -> Self:
        """Return a copy that also waits for these steps, without getting their results. This step stays as it is."""
        if not all(isinstance(step, Step) for step in steps):
            raise InvalidTask(f"{self._function}: `after` takes steps. Write .after(function.step(...))")
        return self._copy("after", _after=(*self._after, *steps))

    def submit(self, *, workflow_id: str = "") -> FunctionTask[R_co]:
        """Submit this step, all that it needs and their rollbacks as one workflow, and return the task of this step.

        Calls with the same `workflow_id` start one workflow. Raises the errors of `Client.submit_workflow`.
        That is Refused if the arguments, options or files differ from those of the first call with that id.
        """
        from dts_client.function_task import default_client, function_task

        names = self._names()
        clients = {step._client for step in names if step._client}
        if len(clients) > 1:
            raise InvalidTask(f"{self._function}: its steps have different clients. Use client.submit_workflow(step)")
        client = clients.pop() if clients else default_client()
        workflow_id = client.submit_workflow(self, workflow_id)
        stored, returns = client._stored(f"{workflow_id}.{names[self]}"), Hint.of_result(self._called)
        task = function_task(stored, client, returns if self._items is None else returns.in_list())
        if hasattr(task, "_is_handler") and self in _handlers(names):
            vars(task)["_is_handler"] = True
        return task

    async def asubmit(self, *, workflow_id: str = "") -> FunctionTask[R_co]:
        """Like `submit`, for asyncio."""
        import asyncio

        return await asyncio.to_thread(self.submit, workflow_id=workflow_id)

    def __repr__(self) -> str:
        return f"<step {self._function}>"

    def _as_task(self) -> dict[str, Any]:
        if self._params or self._after or self._undoes or self._undone_by:
            raise InvalidTask(
                f"{self._function}: this step is a workflow, not one task. Write workflow=step, or step.submit()"
            )
        self._lineage.check(self._function)
        return self._task

    def _as_workflow(self, job_params: Collection[str] = ()) -> dict[str, Any]:
        names = self._names()
        self._check_parameters(names, job_params)
        for step in names:
            step._check_unused(self)
            step._lineage.check(step._function)
        self._check_followers(names)
        tasks = {name: step._document(names) for step, name in names.items()}
        for step in names:
            step._last = self
        return tasks

    def _document(self, names: Mapping[Step[object], str]) -> dict[str, Any]:
        def written(value: object) -> object:
            if isinstance(value, _Parameter):
                return {"from": value.name}
            if isinstance(value, _WithDefault):
                return {"task": names[value.step], "default": written(value.default)}
            return {"task": names[value]} if isinstance(value, Step) else as_constant(value)

        for field, advice in _ONLY_FOR_TASKS.items():
            if field in self._task:
                raise InvalidTask(f"{self._function}: a step can't have the option {field}. {advice}")
        if self._undoes and self._task.get("when") not in ("failure", "always"):
            advice = 'Add when="failure" for a rollback, or when="always" for a clean-up'
            raise InvalidTask(f"{self._function}: a step with undoes must run after a failure. {advice}")
        params, items = {name: written(value) for name, value in self._params.items()}, written(self._items)
        constants = (*params.items(), (item_names(params)[0], items))
        encoded = dict.fromkeys(argument_of(name) for name, value in constants if has_marks(value))
        return self._task | {
            "params": params or None,
            "forEach": items,
            "encoded": [*self._task.get("encoded", ()), *encoded] or None,
            "needs": list(dict.fromkeys(names[step] for step in self._after)) or None,
            **({"undoes": [names[step] for step in self._undoes]} if self._undoes else {}),
        }

    def _inputs(self) -> tuple[object, ...]:
        return self._items, *self._params.values(), *self._after, *self._undoes

    def _needs(self) -> list[Step[object]]:
        return [step for value in self._inputs() for step in _steps_in(value)]

    def _names(self) -> dict[Step[object], str]:
        """Return the steps of its workflow, each after those that it needs, with names like size and size-2."""
        names: dict[Step[object], str] = {}
        numbers: dict[str, count[int]] = {}
        # No recursion: a chain may have 1,000 steps.
        stack: list[Step[object]] = [self]
        undoing = deque[Step[object]]()
        while stack:
            if missing := [step for step in stack[-1]._needs() if step not in names]:
                stack += reversed(missing)
            elif (step := stack.pop()) not in names:
                name = re.sub(r".*[:.]|\W", "", step._function, flags=re.ASCII).lstrip("_")[:30] or "step"
                number = next(numbers.setdefault(name, count(1)))
                names[step] = name if number == 1 else f"{name}-{number}"
                undoing += step._undone_by
            if undoing and not stack:
                stack.append(undoing.popleft())
        return names

    def _copy(self, method: str, **changes: object) -> Self:
        """Return a changed copy for the caller of this public method."""
        step = copy(self)
        vars(step).update(changes)
        step._check_unused()
        step._lineage = self._lineage.of_copy(method, sys._getframe(2))
        step._check_needs()
        for undone in (*self._undoes, *step._undoes):
            others = [other for other in undone._undone_by if other not in (self, step)]
            undone._undone_by = (*others, step) if undone in step._undoes else tuple(others)
        return step

    def _check_parameters(self, steps: Iterable[Step[object]], job_params: Collection[str]) -> None:
        given = [(step, value) for step in steps for value in (step._items, *step._params.values())]
        used = {value.name: step for step, value in given if isinstance(value, _Parameter) and value is not _ITEM}
        if name := min(used.keys() ^ set(job_params), default=""):
            if name in used:
                advice = "Pass a value, or declare it in put_job(params=...)"
                raise InvalidTask(f"{used[name]._function}: there is no parameter {name!r}. {advice}")
            raise InvalidTask(f"{self._function}: no step uses the parameter {name!r}. Pass param({name!r}) to one")

    def _check_followers(self, steps: Collection[Step[object]]) -> None:
        followers = {function for step in steps for function in step._followers}
        left_out = followers - {step._function for step in steps}
        if self._undoes:
            # Whoever submits a rollback or a clean-up expects it to bring the work that it waits for.
            later = {call for step in steps for call in step._later}
            left_out |= {call.function for call in later - {step._call for step in steps}}
        if left_out:
            raise InvalidTask(
                f"the step {min(left_out)} would not run, because {self._function} does not need it. "
                "Submit that step instead"
            )

    def _check_needs(self) -> None:
        for step in self._needs():
            step._check_unused()
            step._later |= {self._call}
            if self._lineage.is_discarded or self._task.get("when") in ("failure", "always"):
                step._followers |= {self._function}

    def _check_unused(self, last: Step[object] | None = None) -> None:
        if self._last is not None and self._last is not last:
            raise InvalidTask(
                f"{self._function}: this step is already in another workflow, and would run again. "
                "Pass its result from .get() instead, or make a new step with .step() or .map()"
            )


def _undone_steps(undoes: object, function: str) -> tuple[Step[object], ...]:
    if undoes is None:
        return ()
    steps: Sequence[Any] = undoes if isinstance(undoes, Sequence) and not isinstance(undoes, str) else [undoes]
    if odd := [step for step in steps if not isinstance(step, Step)]:
        advice = "Keep the step in a variable, like deploy = install.step(), and write undoes=[deploy]"
        shown = f"the function {odd[0].__name__}" if hasattr(odd[0], "__name__") else f"{odd[0]!r:.60}"
        raise InvalidTask(f"{function}: undoes takes steps, not {shown}. {advice}")
    return tuple(dict.fromkeys(steps))


def _as_argument(value: Any) -> Any:
    has_steps = type(value) in (list, tuple) and any(isinstance(element, Placeholder) for element in value)
    return _List(value) if has_steps else value


def _params_of(function: object, arguments: Mapping[str, Placeholder], where: str) -> dict[str, object]:
    params: dict[str, object] = {}
    for key, value in arguments.items():
        hint = Hint.of_argument(function, key)
        if isinstance(value, _List):
            for at, element in enumerate(value.elements):
                params[f"{key}.{at}"] = _checked(element, hint.item(at), f"{where}{key}[{at}]")
        else:
            params[key] = _checked(value, hint, where + key)
    if len(params) > MAX_PARAMS:
        raise InvalidTask(f"{where}its lists of steps can have {MAX_PARAMS:,} elements together. For more, use `map`")
    return params


def _checked(value: object, hint: Hint | None, where: str) -> object:
    """Return a placeholder, or a copy of a constant. Raises InvalidTask if `hint` would not rebuild a constant."""
    if isinstance(value, _WithDefault) and hint:
        _checked(value.default, hint if value.step._items is None else hint.item(0), where)
    if isinstance(value, Placeholder):
        for step in _steps_in(value)[:1]:
            returns = Hint.of_result(step._called)
            if hint and (other := other_class(returns if step._items is None else returns.in_list(), hint)):
                advice = "Convert it in a step, or correct the annotation"
                raise InvalidTask(f"{where}: {step._function} returns {other}. {advice}")
        return value
    encode_argument(value, hint, where)
    return deepcopy(value)


def _handlers(steps: Iterable[Step[object]]) -> set[Step[object]]:
    """Return the steps with when="failure", and those that follow them. Each step must come after its needs."""
    found = set[Step[object]]()
    for step in steps:
        when = step._task.get("when", "success")
        # With `value_or`, the handler is a fallback whose result the caller wants.
        follows = any(isinstance(need, Step) and need in found for need in step._inputs())
        if when == "failure" or (when == "success" and follows):
            found.add(step)
    return found


def _steps_in(value: object) -> list[Step[object]]:
    if isinstance(value, _WithDefault):
        return [value.step, *_steps_in(value.default)]
    return [value] if isinstance(value, Step) else []


def map_step(
    function: Callable[..., Any], items: object, args: Sequence[Any], kwargs: Mapping[str, Any], client: Client | None
) -> Step[Any]:
    """Return the step that calls a function for each item."""
    step: Step[Any] = Step(function, (_ITEM, *args), kwargs, client)
    if not isinstance(items, Placeholder):
        if isinstance(items, str | bytes | Mapping | set | frozenset) or not isinstance(items, Iterable):
            raise InvalidTask(
                f"{step._function}: `map` takes items in order, not a value of type {type(items).__name__}. "
                "Pass a list, or a step that returns one"
            )
        items = list(islice(items, MAX_ITEMS + 1))
        if any(isinstance(item, Placeholder) for item in items):
            advice = "Write [function.step(item) for item in items]"
            raise InvalidTask(f"{step._function}: the items of `map` can't be steps. {advice}")
        if len(items) > MAX_ITEMS:
            advice = "Pass lists of several values as items"
            raise InvalidTask(f"{step._function}: `map` accepts at most {MAX_ITEMS:,} items. {advice}")
    hint = Hint.of_argument(step._called, next(name for name, value in step._params.items() if value is _ITEM))
    checked = _checked(items, hint.in_list(), f"{step._function}: items")
    step._items = cast("Placeholder | list[Any]", checked)
    step._check_needs()
    return step
