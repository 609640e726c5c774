"""Programs of a student, on servers that the tests of a module share."""

from collections.abc import Callable, Iterator
from typing import Any

import pytest

from dts_tools.course.servers import Servers, private_servers
from dts_tools.lab.errors import MissingServer
from tests.support.needs import skip_or_fail
from tests.tools.course import forked
from tests.tools.course.parallel import Job, chosen_parameters, run_in_parallel

Done = Callable[[Job], Any]
"""Returns the result of a job."""


@pytest.fixture(scope="module")
def redis_only() -> Iterator[Servers]:
    try:
        with private_servers(["redis"]) as running:
            yield running
    except MissingServer as error:
        skip_or_fail(error)


@pytest.fixture(scope="module")
def done(request: pytest.FixtureRequest) -> Done:
    """Gives the results of all jobs that the chosen tests of a module have as their parameter `job`.

    They all run during the first test, which has its place among the timed tests for that long.
    """
    with pytest.MonkeyPatch.context() as patch:
        # The tests of `dts learn` itself, and benchmarks/course_verdicts.py, start programs by their command lines.
        patch.setattr("dts_tools.course.programs.spawn", forked.spawn)
        found = run_in_parallel(chosen_parameters(request, "job"))

    def result(job: Job) -> Any:
        try:
            return found[job].result()
        except MissingServer as error:
            skip_or_fail(error)

    return result
