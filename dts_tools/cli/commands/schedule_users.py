"""What `dts schedule import` adds if the agents are of stage 5: the crontab's users, and AS_IN_CRON."""

from collections.abc import Sequence
from typing import TYPE_CHECKING

from common.domain.errors import InvalidSchedule, InvalidTask
from dts_tools.cli.commands.schedule_storing import Report, put_all
from dts_tools.output.console import print_note

if TYPE_CHECKING:
    from common.service.tasks import Tasks
    from dts_tools.crontab.parsing import CrontabEntry
    from dts_tools.crontab.plan import ImportPlan, ImportStep


def put_lines(tasks: Tasks, steps: Sequence[ImportStep], report: Report) -> None:
    """Store the schedules of these steps. If the system refuses the fields of AS_IN_CRON, new ones lose them.

    Before an agent is live, only a try shows whether the system is of stage 5. Other errors come again on the next try.
    """
    from dts_tools.crontab.stage5_fields import with_fields_of

    wanted = {step.schedule_id: step.schedule for step in steps}
    new = [step.schedule_id for step in steps if step.action == "create" and step.schedule.start_by_next]
    try:
        put_all(tasks, list(wanted.items()), report)
    except InvalidSchedule, InvalidTask:
        left = {name: schedule for name, schedule in wanted.items() if name not in report.done}
        refused_id = next(iter(left), None)
        if not new or refused_id != new[0]:
            raise
        left |= {name: with_fields_of(left[name], {}) for name in new}
        put_all(tasks, list(left.items()), report)


def note_users(entries: Sequence[CrontabEntry], plan: ImportPlan) -> None:
    """Say which users the agents must list, or how to keep the users."""
    steps = [step for step in plan.steps if step.action != "refuse"]
    if users := sorted({step.user for step in steps if step.user}):
        print_note(f"The jobs keep their users. Their agents must be root, with DTS_USERS={','.join(users)}")
    elif steps and any(entry.user for entry in entries):
        print_note("In stage 5, --keep-users runs each job as the user in its line.")
