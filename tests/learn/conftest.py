"""Programs of a student, on servers that the tests of a module share."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import ExitStack
from typing import Any

import pytest

from common.lab.errors import MissingServer
from common.learn.servers import Servers, private_servers
from tests.conftest import give_up
from tests.learn import forked
from tests.learn.side_by_side import Job, side_by_side

Done = Callable[[Job], Any]
"""Waits for the result of a job."""


@pytest.fixture(scope="module")
def redis_only() -> Iterator[Servers]:
    try:
        with private_servers(["redis"]) as running:
            yield running
    except MissingServer as error:
        give_up(error)


@pytest.fixture(scope="module")
def done(request: pytest.FixtureRequest) -> Iterator[Done]:
    """Gives the results of all jobs that the chosen tests of a module have as their parameter `job`."""
    jobs = _jobs(request.session.items, request.node)
    with pytest.MonkeyPatch.context() as patch, ExitStack() as running:
        # The tests of `dts learn` itself, and tests/learn/often.py, start programs by their command lines.
        patch.setattr("common.learn.programs.spawn", forked.spawn)
        found = running.enter_context(side_by_side(jobs))

        def result(job: Job) -> Any:
            try:
                return found[job].result()
            except MissingServer as error:
                give_up(error)

        yield result


def _jobs(items: Sequence[pytest.Item], module: pytest.Module) -> list[Job]:
    parameters = [item.callspec.params for item in items if item.path == module.path and hasattr(item, "callspec")]
    return [one["job"] for one in parameters if "job" in one]
