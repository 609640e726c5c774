"""The functions of an application. Agents get this file, too."""

import asyncio
import os
import re
import sys
from dataclasses import dataclass
from datetime import date
from decimal import Decimal
from enum import StrEnum
from pathlib import Path
from typing import Any

from dts_client import submittable

task = submittable(files={"root": Path(__file__).parent, "include": ["local_shop.py"]}, retry_delay=0)


@task
def same(value: Any) -> Any:
    return value


@task
def share(people: int, of: int = 12) -> int:
    return of // people


@task
def add_up(numbers: list[int]) -> int:
    return sum(numbers)


@task
def repeated(times: int, value: Any = "x") -> Any:
    return value * times


@task
def new_year() -> date:
    return date(2030, 1, 1)


@task
def third_time(seen: list[str]) -> list[str]:
    seen.append(os.environ["TASK_ATTEMPT"])
    if seen[-1] != "3":
        raise ConnectionResetError(f"attempt {seen[-1]}")
    return seen


@task
async def variable(name: str) -> str:
    return os.environ[name]


@task
def leave(code: int) -> None:
    sys.exit(code)


@task(submits=True)
def poll() -> int:
    poll.options(delay=60).submit()
    return share.submit(2).get()


@task
def request_path() -> str:
    from flask import request

    return request.path


@task
def own_loop() -> str:
    return asyncio.run(asyncio.to_thread(str, "awaited"))


@task
def write_report() -> int:
    return Path(os.environ["TASK_ARTIFACTS"], "report.txt").write_text("sold")


@task
def surroundings(size: int) -> list[Any]:
    needs = Path(os.environ["TASK_NEEDS"])
    files = {str(path.relative_to(needs)): path.read_text() for path in sorted(needs.rglob("*")) if path.is_file()}
    return [size, files, sorted(name for name in os.environ if re.match("TASK_|PARAM_|DTS_(AGENT|BOOT)$", name))]


@dataclass
class Price:
    amount: Decimal


@task
def split(price: Price, people: int = 2) -> Price:
    return Price(price.amount / people)


@task
def total(prices: list[Price]) -> Price:
    return Price(sum((price.amount for price in prices), Decimal()))


class Size(StrEnum):
    BIG = "big"


@task
def by_size(amounts: dict[Size, Any]) -> dict[Size, Any]:
    return amounts


@task
def any_size(amount: Decimal) -> Any:
    return {Size.BIG: amount}


@task(submits=True, env={"SHOP": "open"})
def with_child(**options: Any) -> list[str | None]:
    return [submittable(**options)(os.getenv).submit("SHOP").get(), os.getenv("SHOP")]
