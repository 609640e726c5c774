"""Repeats a submission whose answer was lost, and tells users how to repeat one without running it twice."""

import re
import shlex
from collections.abc import Callable, Iterator, Mapping
from contextlib import contextmanager

from common.domain.errors import Unanswered, Unavailable
from common.domain.status import Status
from dts_tools.cli.api_task import AnyTask
from dts_tools.cli.errors import Unreachable
from dts_tools.cli.views.times import ago
from dts_tools.output.console import print_note

TRIES = 3
"""How often to send a submission if no answer comes. Repeating it is safe, because it has an id."""


def submit_with_retries[T](submit: Callable[[], T], ids: Mapping[str, str | None]) -> T:
    """Submit, and repeat if no answer comes. `ids` maps options to the ids that the submission has.

    Raises Unreachable, which names these options, if it may have been stored; Unavailable if it was not.
    """
    lost: Unanswered | None = None
    for _ in range(TRIES):
        try:
            return submit()
        except Unanswered as error:
            lost = error
        except Unavailable:
            # This try had no effect, but an earlier one may have had.
            if lost is None:
                raise
    options = " ".join(f"{option} {shlex.quote(value)}" for option, value in ids.items() if value)
    # The advice of an API is for its own clients.
    cause = re.sub(r"\. (The \w+ may exist|It may have been stored).*", "", str(lost))
    raise Unreachable(f"{cause}. It may have been stored: submit the same again with {options} to have it exactly once")


@contextmanager
def reporting_stored(what: str, show: str) -> Iterator[None]:
    """If the server goes away in this block, say that `what` is stored, and that the command `show` shows it."""
    try:
        yield
    except Unavailable as error:
        cause = str(error).removesuffix(". Nothing was done")
        raise Unreachable(f"{cause}. {what} was submitted, so don't submit it again; `{show}` shows it") from error


def note_repeat(task: AnyTask, now: float, *, option: str, waits: bool) -> None:
    """Print on stderr that `task` existed before, when it was submitted, and how to run it again.

    `now` is seconds since 1970; `option` is the one that gave the id, `waits` whether its output comes next.
    """
    print_note(
        f"Nothing new was started: task {task.task_id} was submitted {ago(task.created_at, now)}, "
        f"at {task.created_at}, and is {task.status}." + (" Its output follows." if waits else "")
    )
    if task.status in (Status.FAILED, Status.CANCELLED):
        print_note(f"To run it again: `dts retry {task.task_id}`.")
    elif task.status.final:
        given = task.request_id if option == "--request-id" else task.task_id
        print_note(f"To run it again, submit it with a new id, like {option} {given}-$(date +%F).")
