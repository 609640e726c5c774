"""A function that agents can't import gets the hint that fits the reason."""

import functools
from collections.abc import Callable
from typing import Any

import pytest

from dts_client import submittable
from dts_client.errors import InvalidTask
from dts_client.names import name_of
from tests.client.compose.shop import logged


def timed(function: Callable[[], int]) -> Callable[[], int]:
    def measure() -> int:
        return function()

    return measure


def short(function: Callable[[], int]) -> Callable[[], int]:
    return lambda: function() + 1


class Counted:
    def __init__(self, function: Callable[[], int]) -> None:
        self.function = function

    def __call__(self) -> int:
        return self.function()


class Named(Counted):
    def __init__(self, function: Callable[[], int]) -> None:
        super().__init__(function)
        functools.update_wrapper(self, function)


@submittable
@timed
def by_function() -> int:
    return 1


@submittable
@short
def by_lambda() -> int:
    return 1


@submittable
@Counted
def by_object() -> int:
    return 1


@submittable
@logged
@timed
@Counted
def by_several() -> int:
    return 1


@submittable
@Named
def mended() -> int:
    return 1


@pytest.mark.parametrize(
    ("name", "advice"),
    [
        ("by_function", "Write @functools.wraps"),
        ("by_lambda", r"Let the decorator return functools.wraps\(function\)\(lambda"),
        ("by_object", "Call functools.update_wrapper"),
        ("by_several", "Write @functools.wraps"),
    ],
)
def test_a_decorator_that_hides_the_name_is_the_reason(name: str, advice: str) -> None:
    with pytest.raises(InvalidTask, match=f"can't import {name}, because a decorator hides its name. {advice}"):
        globals()[name].step()


def test_the_advice_for_a_class_works() -> None:
    assert name_of(mended) == f"{__name__}:mended"


def test_a_function_inside_another_must_move_whatever_it_is_called() -> None:
    def wrapper() -> int:
        return 1

    nested: list[Any] = [wrapper, timed(wrapper), timed(mended)]
    for function in nested:
        with pytest.raises(InvalidTask, match=r"define it at the top level of a module that they have, too$"):
            submittable(function).step()
