"""Opens the API for a command, and turns its refusals into messages and exit codes."""

from collections.abc import Iterator
from contextlib import contextmanager

import click

from dts_client import http
from dts_tools.cli.connection import TaskConnection, open_tasks
from dts_tools.cli.errors import CommandError, NotFound, Refused
from dts_tools.output.exit_codes import ExitCode

HOW_TO_GET_ONE = "Start a server with `dts server`, then run `dts login URL`; or set DTS_API_URL and DTS_API_TOKEN"
REDIS_COMES_FIRST = "A saved login counts only without DTS_REDIS_URL and --redis-url"


class WrongInput(CommandError):
    """The command line is well-formed, but its values don't fit."""

    exit_code = ExitCode.USAGE


def error_for(refused: http.Refused, prefix: str = "") -> CommandError:
    """Return the error with the exit code for a refusal of the API."""
    kinds = {404: NotFound, 409: Refused, 429: Refused}
    return kinds.get(refused.status, WrongInput)(f"{prefix}{refused}")


@contextmanager
def open_api(ctx: click.Context, why: str) -> Iterator[tuple[TaskConnection, http.Http]]:
    """Yield the command's connection and its API. Raises a CommandError if that refuses; with `why` if none is set."""
    try:
        with open_tasks(ctx, None) as connection:
            if connection.api is None:
                raise WrongInput(f"{why}, but only a Redis is set. {HOW_TO_GET_ONE}. {REDIS_COMES_FIRST}")
            yield connection, connection.api
    except http.Refused as refused:
        raise error_for(refused) from refused
