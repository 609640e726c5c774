"""The shared parts of `dts cancel` and `dts retry`. Internal."""

from collections.abc import Callable, Mapping, Sequence
from typing import TYPE_CHECKING

import click

from dts_tools.output.console import print_json, print_note, print_table
from dts_tools.output.exit_codes import ExitCode

if TYPE_CHECKING:
    from common.domain.status import Answer
    from dts_tools.cli.connection import TaskConnection

BY = "cli"
"""The name of the CLI in a task's history."""
NAMED = 5
"""How many tasks a note names."""


def answer_each(
    ctx: click.Context,
    redis_url: str | None,
    task_ids: Sequence[str],
    ask: "Callable[[TaskConnection], Sequence[Answer]]",
    meanings: dict[str, tuple[ExitCode, str]],
    *,
    as_json: bool,
    reasons: Mapping[str, str] | None = None,
) -> None:
    """Send one request for all ids, print the answer for each, and exit with the highest of their codes.

    `reasons` has more exact texts for some ids. `ask` may add to it.
    """
    from dts_tools.cli.connection import open_tasks

    with open_tasks(ctx, redis_url) as place:
        answers = ask(place)
    if as_json:
        print_json([{"taskId": task_id, "answer": answer} for task_id, answer in zip(task_ids, answers, strict=True)])
    else:
        texts = zip(task_ids, (meanings[answer][1] for answer in answers), strict=True)
        rows = [(task_id, (reasons or {}).get(task_id, text)) for task_id, text in texts]
        print_table(("task id", "answer"), rows)
    if left := sum(answer == "FULL" for answer in answers):
        print_note(
            f"Not retried: {left} of {len(answers)} tasks, because too many would wait (DTS_PENDING_BOUND, or the "
            "quota maxWaiting). Repeat this for them when fewer wait. A workflow above three quarters of the bound "
            "never fits; `dts workflow retry ID` retries it."
        )
        ctx.exit(ExitCode.FAILED)
    ctx.exit(max(meanings[answer][0] for answer in answers))


def first_names(names: Sequence[str]) -> str:
    """Return a text like "a, b, c, d, e and 3 more"."""
    return ", ".join(names[:NAMED]) + (f" and {len(names) - NAMED} more" if len(names) > NAMED else "")
