"""Completes ids in the shell, with what the server has."""

import threading
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from typing import TYPE_CHECKING

import click

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

OFFERED = 200
"""How many tasks or jobs are searched for matching ids."""
WITHIN = 2.0
"""The time limit in seconds, because the user waits at a prompt."""


def task_ids(ctx: click.Context, incomplete: str) -> list[CompletionItem]:
    """Return ids of the newest tasks with their status."""

    def offers() -> Iterator[tuple[str, str]]:
        from common.domain.query import Query
        from dts_tools.cli.connection import open_tasks

        with open_tasks(ctx, ctx.params.get("redis_url")) as connection:
            for task in connection.tasks.find(Query(), OFFERED).tasks:
                yield task.task_id, f"{task.status} {task.spec.name}"

    return offered_in_time(ctx, incomplete, offers)


def project_ids(ctx: click.Context, incomplete: str) -> list[CompletionItem]:
    """Return the ids of the user's projects."""

    def offers() -> list[tuple[str, str]]:
        from dts_client.team_projects import PATH
        from dts_tools.cli.connection import open_tasks

        with open_tasks(ctx, None) as connection:
            # --project is refused without a server.
            found = connection.api.ask("GET", PATH, query=[("project", "")])["projects"] if connection.api else []
        return [(project["projectId"], "") for project in found]

    return offered_in_time(ctx, incomplete, offers)


def offered_in_time(
    ctx: click.Context, incomplete: str, offers: Callable[[], Iterable[tuple[str, str]]]
) -> list[CompletionItem]:
    """Return the words of `offers` that begin with `incomplete`, each with its help.

    Returns nothing if they can't be read in time. Never raises a DtsError.
    """
    from click.shell_completion import CompletionItem

    from common.domain.errors import DtsError
    from dts_tools.output.console import one_line

    found: list[tuple[str, str]] = []

    def look() -> None:
        with suppress(DtsError, click.ClickException), ctx.scope(cleanup=False):
            found.extend(list(offers()))

    # In a thread, because the client repeats requests to a server that is away.
    looking = threading.Thread(target=look, daemon=True)
    looking.start()
    looking.join(WITHIN)
    return [
        CompletionItem(word, help=one_line(about))
        for word, about in found
        if word.startswith(incomplete) and word.isprintable()
    ]
