"""An application whose tasks submit tasks. The tests copy it, and send it as `files`."""

import hashlib
import os
from typing import Any

from dts_client import Client, submittable
from dts_client.errors import DtsError

task = submittable(files=["family_shop.py"], timeout=120)
parent = task(submits=True)
client = Client()


@task
def double(number: int) -> int:
    return 2 * number


@task
def add_up(numbers: list[int]) -> int:
    return sum(numbers)


@parent
async def middle(number: int) -> int:
    return await (await double.asubmit(number)).aget()


@parent
def top() -> list[int]:
    return [middle.submit(1).get(), add_up.step(double.map([2, 3])).submit().get()]


@parent
def submit_with(**options: Any) -> str:
    return double.options(**options).submit(1).task_id


@parent(retries=1, retry_delay=0.01)
def twice() -> str:
    child = double.options(request_id="once", name=os.environ["TASK_ID"]).submit(1)
    assert os.environ["TASK_ATTEMPT"] == "2"
    return child.task_id


@parent
def ask(stranger: str) -> list[str]:
    """Return what each request answers."""
    answers = []
    for request in (
        lambda: client.get(stranger),
        lambda: client.cancel(stranger),
        lambda: double.options(needs=[stranger]).submit(1),
        lambda: double.options(files=["other.txt"]).submit(1),
        lambda: double.options(secrets={"KEY": "key"}).submit(1),
        lambda: double.options(labels={"at": "elsewhere"}).submit(1),
        lambda: client.run_job("report"),
    ):
        try:
            answers.append(str(request()))
        except DtsError as error:
            answers.append(f"{type(error).__name__}: {error}")
    return [answer.replace(stranger, "STRANGER").replace(os.environ["TASK_ID"], "PARENT") for answer in answers]


@parent(reuse=True)
def in_worker() -> list[Any]:
    print(token := os.environ["TASK_API_TOKEN"])  # noqa: T201
    assert client.result_of(client.call(double, 2)) == 4
    return [os.getpid(), hashlib.sha256(token.encode()).hexdigest()]
