"""Opens the API for the commands on jobs, and turns its refusals into messages and exit codes. Internal."""

import re
from collections.abc import Iterator
from contextlib import contextmanager
from difflib import get_close_matches
from itertools import islice

import click

from common.domain.job_patterns import PATTERN
from dts_client import errors, http
from dts_client.http import Document, Http
from dts_client.jobs import Jobs
from dts_tools.cli.connection import TaskConnection, open_tasks
from dts_tools.cli.errors import CommandError, NotFound, Refused
from dts_tools.cli.exit_codes import ExitCode

COMPARED = 2000
"""How many jobs are searched for an id like a misspelt one."""
HOW_TO_GET_ONE = "Start a server with `dts server`, then run `dts login URL`; or set DTS_API_URL and DTS_API_TOKEN"


class WrongInput(CommandError):
    """The command line is well-formed, but its values don't fit."""

    exit_code = ExitCode.USAGE


class JobApi(Jobs):
    """The client's requests for jobs, on the connection of a command."""

    def __init__(self, place: TaskConnection, api: Http) -> None:
        self.place = place
        self.http = self._http = api

    def jobs(self, search: str = "") -> Iterator[Document]:
        """Yield the jobs. Raises WrongInput if the API does not know this route."""
        try:
            yield from super().jobs(search)
        except http.Refused as refused:
            if refused.code != "NOT_FOUND":
                raise
            raise WrongInput(
                "this API has no jobs: they need `dts server` or stage 5, from version 0.4 on"
            ) from refused

    def require(self, job_id: str, revision: int | None = None) -> Document:
        """Return the job. Raises NotFound, which suggests a similar id."""
        if is_id(job_id) and (found := self.job(job_id, revision)):
            return found
        if revision is not None:
            self.require(job_id)
            raise NotFound(f"{job_id} has no revision {revision}. `dts job history {job_id} --revisions` lists them")
        raise self._not_found(job_id)

    def remove(self, job_id: str, revision: int) -> None:
        """Delete a job that was just read. If it is gone, a try whose answer was lost may have deleted it."""
        try:
            self.delete_job(job_id, if_revision=revision)
        except http.Refused as refused:
            if refused.code != "NOT_FOUND":
                raise

    @contextmanager
    def suggesting(self, job_id: str) -> Iterator[None]:
        """If the API does not find the job in this block, raise NotFound with a similar id."""
        if not is_id(job_id):
            raise self._not_found(job_id)
        try:
            yield
        except http.Refused as refused:
            if refused.code != "NOT_FOUND":
                raise
            raise self._not_found(job_id) from refused

    def _not_found(self, job_id: str) -> NotFound:
        known = {one["jobId"].lower(): one["jobId"] for one in islice(self.jobs(), COMPARED)}
        typed = job_id.lower()
        near = get_close_matches(typed, known, n=1) or [one for one in known if typed and typed in one]
        hint = f" Did you mean {known[near[0]]!r}?" if near else ""
        return NotFound(f"there is no job {job_id!r}.{hint} `dts job list` shows the jobs that you may use")


def is_id(text: str) -> bool:
    """Return whether a job can have this id. Other text could change the path of a request."""
    return "*" not in text and bool(re.fullmatch(PATTERN, text))


@contextmanager
def open_jobs(ctx: click.Context) -> Iterator[JobApi]:
    """Yield the jobs of the API that this command uses. Raises a CommandError if there is no API with jobs."""
    connected = False
    try:
        with open_tasks(ctx, None) as place:
            connected = True
            if place.api is None:
                raise WrongInput(f"jobs need the API of a server, but only a Redis is set. {HOW_TO_GET_ONE}")
            yield JobApi(place, place.api)
    except errors.Unavailable as error:
        if connected:
            raise
        raise errors.Unready(f"{error}. {HOW_TO_GET_ONE}") from error
    except http.Refused as refused:
        raise error_for(refused) from refused


def error_for(refused: http.Refused, prefix: str = "") -> CommandError:
    """Return the error with the exit code for a refusal of the API."""
    kinds = {404: NotFound, 409: Refused, 429: Refused}
    return kinds.get(refused.status, WrongInput)(f"{prefix}{refused}")
