"""What `dts schedule import` adds if the agents are of stage 5: the crontab's users, and `wait`. Internal."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import TYPE_CHECKING, Any

if TYPE_CHECKING:
    from common.domain.schedules.crontab import CrontabEntry
    from common.domain.schedules.crontab_plan import ImportOptions, ImportPlan, ImportStep


def for_agents(options: "ImportOptions", agents: Sequence[Mapping[str, Any]]) -> "ImportOptions":
    """Return the options with the defaults that suit these agents."""
    from common.domain.versions import WAIT

    live = [one for one in agents if one["state"] != "gone"]
    # The API of an earlier release lists no `users`, and does not know that its agents lack `wait`.
    wait = bool(live) and all("users" in one and WAIT not in one["lacks"] for one in live)
    return replace(options, new_users=any(one.get("joined") or one.get("users") for one in agents), new_wait=wait)


def user_of(step: "ImportStep") -> str:
    """Return the user that the schedule's task names, or ''."""
    return step.schedule.task.user if step.schedule.task else ""


def note_users(entries: Sequence["CrontabEntry"], plan: "ImportPlan") -> None:
    """Say which users the agents must list, or how to keep the users."""
    from dts_tools.cli.views.console import print_note

    steps = [step for step in plan.steps if step.action != "refuse"]
    if users := sorted(set(filter(None, map(user_of, steps)))):
        print_note(f"The jobs keep their users. Their agents must be root, with DTS_USERS={','.join(users)}")
    elif steps and any(entry.user for entry in entries):
        print_note("In stage 5, --keep-users runs each job as the user in its line.")
