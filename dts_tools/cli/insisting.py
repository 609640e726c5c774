"""`--again`, and what commands say when a run is refused because its work is done."""

from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from common.domain.errors import AlreadyDone, DtsError
from common.features.stage5.jobs.once import obstacle_of
from dts_client.http import Refused
from dts_client.once import ALREADY_DONE, start_once
from dts_tools.cli.connection import TaskConnection
from dts_tools.cli.task_client import TaskClient


def through_api(connection: TaskConnection) -> TaskConnection:
    """Return a connection whose `tasks` raise the API's refusals, which `--again` needs, also with --redis-url."""
    return TaskConnection(TaskClient(connection.http), connection.clock, connection.api)


def start_or_insist[T](connection: TaskConnection, start: Callable[[], T], *, again: bool) -> T:
    """Call `start`, which starts or retries a run. Raises AlreadyDone, whose text names `--again`."""
    with advising_again(connection):
        return start_once(connection.http, start, again=True) if again else start()


@contextmanager
def advising_again(connection: TaskConnection) -> Iterator[None]:
    """Turn the gate's refusal into AlreadyDone, and add the advice for a caller who may follow it."""
    try:
        yield
    except AlreadyDone as error:
        obstacle = obstacle_of(error)
        raise AlreadyDone(f"{error}. {_advice(obstacle.state, obstacle.run_name)}") from error
    except Refused as error:
        if error.code != ALREADY_DONE:
            raise
        problem = error.problem
        if _is_operator(connection, problem.get("jobId", "")):
            raise AlreadyDone(f"{error}. {_advice(problem.get('state', ''), problem.get('run', ''))}") from error
        raise AlreadyDone(f"{error}. Only an operator can have it done again") from error


def _advice(state: str, run_name: str) -> str:
    if state == "partial":
        return f"To finish that run, use `dts retry {run_name}`. To do all steps again, add --again"
    if state == "input":
        return "It starts by itself when that is done. To start it without that input, add --again"
    return "To do it again, add --again"


def _is_operator(connection: TaskConnection, job_id: str) -> bool:
    """Return whether the caller is at least an operator of this job. If that can't be read, assume so."""
    from common.features.stage5.teams.projects import project_of_name

    with suppress(DtsError):
        me = connection.http.ask("GET", "/api/v1/me")
        grants = me.get("roles") or [{"role": me["role"], "project": None}]
        project = project_of_name(job_id, [grant["project"] for grant in grants])
        roles = {grant["role"] for grant in grants if grant["project"] in (None, project)}
        return not roles.isdisjoint(("operator", "admin"))
    return True
