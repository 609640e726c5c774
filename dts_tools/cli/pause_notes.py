"""What commands on schedules show of the pauses that stage 5 has."""

from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from typing import Any

from common.domain.errors import DtsError, Unavailable
from common.process.plugins import Hook
from dts_tools.cli.connection import TaskConnection
from dts_tools.output.console import print_note

Schedules = Sequence[Mapping[str, Any]]

OFFER_LEFT_OUT = Hook[Callable[[TaskConnection, Sequence[str]], None]](
    "stage5_ops.automation.jobs.cli.left_out:offer_left_out"
)
"""Shows the plan for the `leftOutWork` of a resumed schedule, and asks whether to run it."""
_MARK_PAUSED = Hook[Callable[[Schedules, Sequence[Any]], Schedules]](
    "stage5_ops.automation.pause_records.terminal:mark_paused"
)
_LOST_PAUSES = Hook[Callable[[Sequence[str], Sequence[Any], Sequence[Any]], list[str]]](
    "stage5_ops.automation.pause_records.texts:lost_pause_warnings"
)


def with_pauses(connection: TaskConnection, schedules: Schedules) -> Schedules:
    """Return the schedules for display: with the texts of their `pauses`, and without the times that those skip."""
    pauses = _read(connection) if schedules else []
    return _MARK_PAUSED.target(schedules, pauses) if pauses else schedules


def note_pauses(schedules: Schedules) -> None:
    """Print each pause from `with_pauses` on stderr, with its schedules."""
    for text in dict.fromkeys(text for schedule in schedules for text in schedule.get("pauses", ())):
        names = [schedule["scheduleId"] for schedule in schedules if text in schedule.get("pauses", ())]
        more = f" and {len(names) - 1:,} more" if names[1:] else ""
        print_note(f"{names[0]}{more}: {text}")


@contextmanager
def noting_lost_pauses(connection: TaskConnection, schedule_ids: Sequence[str]) -> Iterator[None]:
    """Warn of the pauses that end because the block removes these schedules."""
    before = _read(connection) if schedule_ids else []
    yield
    if before:
        for warning in _LOST_PAUSES.target(schedule_ids, before, _read(connection)):
            print_note(f"warning: {warning}")


def _read(connection: TaskConnection) -> list[Any]:
    try:
        if connection.api:
            return list(connection.api.ask("GET", "/api/v1/pauses")["pauses"])
        # Without a server, that route would load the whole API into this process.
        read = getattr(connection.tasks, "pauses", None)
        return list(read()["pauses"]) if read else []
    except Unavailable as error:
        print_note(f"warning: the pauses can't be listed: {error}")
    except DtsError:
        # Stages 1 to 4 have no pauses.
        pass
    return []
