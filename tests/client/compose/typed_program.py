"""A program for type checkers; it never runs. They must refuse exactly the lines that end with "wrong"."""

from collections.abc import Sequence
from datetime import timedelta
from typing import Any, assert_type

from dts_client import Client, FunctionTask, Options, Step, Task, param, submittable

SHARED: Options = {"timeout": timedelta(minutes=1), "files": ["*.py"]}
task = submittable(**SHARED)


@submittable
def urls(day: str) -> list[str]:
    return [day]


@submittable(retries=3, retry_on=[ConnectionError])
def size(url: str, unit: int = 1) -> int:
    return len(url) // unit


@task
def add_up(sizes: list[int]) -> int:
    return sum(sizes)


@task(retries=1)
def mail(to: str, total: float, pages: Sequence[str] = (), *, copies: int = 1) -> None: ...


@task
async def fetch(url: str) -> str:
    return url


@task
def load(key: str) -> Any: ...


@submittable
def store(row: dict[str, Any]) -> dict[str, Any]:
    return row


@submittable
async def refresh(row: dict[str, Any]) -> int:
    return len(row)


@task
async def publish(title: str, pages: Sequence[str]) -> bool:
    return title in pages


async def good(dts: Client) -> Task:
    assert_type(size("a"), int)
    assert_type(size.options(delay=5).submit("a", unit=2).get(timeout=30), int)
    assert_type(await (await size.asubmit("a")).aget(), int)
    total = add_up.step(size.map(urls.step("monday")))
    assert_type(total.submit().get(), int)
    assert_type(await total.asubmit(), FunctionTask[int])
    assert_type(size.map(["a"], unit=2).options(at_once=2).after(total), Step[list[int]])
    assert_type(mail.step("ann", total, copies=2), Step[None])
    assert_type(mail.step(fetch.step("a"), total, urls.step("monday")), Step[None])
    assert_type(mail.step("ann", 1, copies=total.value), Step[None])
    assert_type(await fetch("a"), str)
    assert_type(fetch.options(retries=1).submit("a").get(), str)
    assert_type(size.map(fetch.map(["a"])), Step[list[int]])
    assert_type(load.submit("a").get(), Any)
    assert_type(store.step(load.step("a")).submit().get(), dict[str, Any])
    # If an argument's type contains Any, mypy 2.5 doesn't choose between overloads that differ in `self`. pyright does.
    assert_type(refresh.submit({}).get(), int)  # type: ignore[assert-type]
    assert_type(urls.step(param("day")), Step[list[str]])
    assert_type(add_up.step([size.step("a"), refresh.step({})]), Step[int])
    assert_type(add_up.step([size.step("a"), 5, total.value_or(0)]), Step[int])
    pages = [fetch.step(url) for url in "ab"]
    assert_type(publish.step("news", pages), Step[bool])
    assert_type(publish.step(fetch.step("a"), [*pages, "end"]), Step[bool])
    assert_type(mail.step("ann", 1, pages=[page.value for page in pages]), Step[None])
    dts.put_job("total", workflow=total)
    dts.submit_workflow(total)
    return size.submit("a")


def rollbacks() -> None:
    size.step("a").options(when="failure", undoes=[fetch.step("a"), size.step("b")])
    size.step("a").options(when="always", undoes=fetch.step("a"))


def wrong() -> None:
    size.submit(1)  # wrong
    size.submit()  # wrong
    load.submit(1)  # wrong
    store.submit(1)  # wrong
    refresh.submit(1)  # wrong
    size.submit(fetch.step("a"))  # wrong
    size.submit("a").get().upper()  # wrong
    size.step(1)  # wrong
    size.step(urls.step("monday"))  # wrong
    size.step(fetch.step("a"), units=2)  # wrong
    size.step("a", unit=fetch.step("a").value)  # wrong
    mail.step(fetch.step("a"))  # wrong
    mail.step(1, size.step("a"))  # wrong
    mail.step("ann", fetch.step("a"))  # wrong
    mail.step("ann", 1, size.step("a"))  # wrong
    size.map([1])  # wrong
    size.map(size.step("a"))  # wrong
    size.map(["a"], unit="kB")  # wrong
    add_up.step(fetch.map(["a"]))  # wrong
    add_up(size.map(["a"]))  # wrong
    submittable(retrys=3)  # wrong
    task(retries="many")  # wrong
    size.options(retry_on=[int])  # wrong
    size.options(at_once=2)  # wrong
    size.step("a").options(when="failure", undoes="fetch")  # wrong
    size.options(undoes=[fetch.step("a")])  # wrong
    size.step("a").options(task_id="a")  # wrong
    add_up.step([size.step("a"), fetch.step("a")])  # wrong
    add_up.step([size.step("a"), "b"])  # wrong
    size.step([fetch.step("a")])  # wrong
    publish.step("news", [size.step("a")])  # wrong
