"""The functions of these tests."""

from collections.abc import Callable
from functools import wraps
from pathlib import Path
from typing import Any

from dts_client import submittable

task = submittable(timeout=60)


def logged(function: Callable[..., Any]) -> Callable[..., Any]:
    return wraps(function)(lambda *args, **kwargs: function(*args, **kwargs))  # noqa: PLW0108


@task
def numbers(count: int) -> list[int]:
    return list(range(count))


@task(retries=3, retry_delay=2)
def scale(number: int, factor: int = 2) -> int:
    return number * factor


@task
@logged
def pair(left: Any, right: Any) -> list[Any]:
    return [left, right]


@task
async def invert(number: int) -> float:
    return 1 / number


@task
def read(path: str) -> str:
    return Path(path).read_text()
