"""What belongs to a project by its name, and what keeps a project from being removed."""

from collections.abc import Iterator, Sequence

from common.store.tasks import TaskStore
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.agents.ownership.store import Machines
from stage5_ops.automation.calendars.store import CalendarStore
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.projects.run_store import count_unfinished

NAMED = 5
"""How many things of a kind one sentence names."""
_REMOVING = {
    "job": "job remove",
    "schedule": "schedule remove",
    "secret": "secret remove",
    "calendar": "calendar remove",
}


def names_with_prefix(store: TaskStore, project: str) -> dict[str, list[str]]:
    """Return the names of the definitions that have a project's prefix, by their kind. Raises Unavailable."""

    def own(names: Sequence[str]) -> list[str]:
        return sorted(name for name in names if name.startswith(f"{project}-"))

    schedules = filter(None, store.schedules(own(store.schedule_ids())))
    return {
        "job": own(JobStore(store).ids()),
        "schedule": [schedule.schedule_id for schedule in schedules if not schedule.owned_by_job],
        "secret": own([secret.name for secret in SecretStore(store).all()]),
        "calendar": own(CalendarStore(store).names()),
    }


def why_not_empty(store: TaskStore, project: str) -> Iterator[str]:
    """Yield each reason why a project can't be removed, with the remedy. Raises Unavailable."""
    pruning = f"If they come from files, replace them there by `projectId: {project}`, and run `dts apply --prune`"
    for kind, names in names_with_prefix(store, project).items():
        if names:
            by_hand = f"it has {kind}s: {some_of(names)}. Remove each: `dts {_REMOVING[kind]} {names[0]}`"
            yield by_hand if kind == "secret" else f"{by_hand}. {pruning}"
    if names := Machines(store).owned_by(project):
        yield f"it has machines: {some_of(names)}. Transfer each with `dts agent give`, or use `dts agent revoke`"
    if count := count_unfinished(store, project):
        yield f"it has unfinished tasks ({count:,}). Wait, or cancel them; `dts list --project {project}` shows them"


def some_of(names: Sequence[str]) -> str:
    """Return the first names, and how many others there are."""
    return ", ".join(names[:NAMED]) + (f" and {len(names) - NAMED:,} more" if names[NAMED:] else "")
