"""Completes the ids of jobs, and the names and values of their parameters, in the shell."""

from collections.abc import Iterator
from typing import TYPE_CHECKING, Any

import click

from common.features.stage5.jobs.periods import WORDS

if TYPE_CHECKING:
    from click.shell_completion import CompletionItem

_WORDS: dict[Any, tuple[str, str]] = {"boolean": ("true", "false"), **WORDS}


def job_ids(ctx: click.Context, _: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Return the ids that begin with `incomplete`, with their descriptions."""
    from dts_client.jobs import PATH
    from dts_client.resources import read_page
    from dts_tools.cli.shell_completion import OFFERED, offered_in_time
    from stage5_ops.automation.jobs.cli.connection import open_jobs

    def offers() -> Iterator[tuple[str, str]]:
        with open_jobs(ctx) as api:
            jobs, _ = read_page(api.http, PATH, OFFERED, "", [("search", incomplete)] if incomplete else [])
        for job in jobs:
            yield job["jobId"], job.get("title") or job.get("description") or ""

    return offered_in_time(ctx, incomplete, offers)


def parameter_values(ctx: click.Context, _: click.Parameter, incomplete: str) -> list[CompletionItem]:
    """Return `name=` for each parameter that is not given yet, or `name=value` if its values can be listed."""
    from dts_tools.cli.shell_completion import offered_in_time
    from stage5_ops.automation.jobs.cli.connection import open_jobs

    # Click stops at an option that lacks its value, and leaves the words before it in `args`.
    job_id = ctx.params.get("job_id") or next(iter(ctx.args), "")
    given = dict(ctx.params.get("pairs") or ())

    def offers() -> Iterator[tuple[str, str]]:
        with open_jobs(ctx) as api:
            job: dict[str, Any] = api.job(job_id) or {}
        for name, parameter in (job.get("params") or {}).items():
            if name not in given or parameter["type"] == "list":
                agents = [agent["agent"] for agent in job.get("allowedAgents", {}).get(name, ())]
                for value in agents or parameter.get("choices") or _WORDS.get(str(parameter["type"])) or [""]:
                    yield f"{name}={value}", parameter.get("description") or ""

    return offered_in_time(ctx, incomplete, offers) if job_id else []
