"""What takes up the slots of agents, for problems, `--explain` and the page of a run."""

from collections import Counter
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

from common.domain.task import Task
from common.features.stage5.teams.projects import without_project_prefix
from common.store.tasks import TaskStore
from common.text.durations import rough_duration
from common.text.phrases import Phrase, in_sequence, phrase
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.access.secrets.placement import SecretLabels
from stage5_ops.base.store.loans import ownerships_for_placement
from stage5_ops.system.problems.finding.fleet import FleetReader
from stage5_ops.system.problems.finding.store import AgentLoad, SurveyStore
from stage5_ops.system.problems.finding.survey import NAMED
from stage5_ops.system.problems.finding.waiting import Waiting

_PARENTS_WAIT = 10
"""After so many seconds, a task with `submits` may be waiting for its children."""


@dataclass(frozen=True, slots=True)
class Holders:
    """A project's tasks on the first of some full agents, oldest first, and a sentence about them."""

    tasks: Sequence[Waiting]
    text: str


def held_tasks(store: TaskStore, agents: Iterable[str]) -> list[Waiting]:
    """Return the tasks of these agents, oldest first."""
    ids = [task_id for held in map(SurveyStore(store).held_ids, agents) for task_id in held]
    return sorted(map(Waiting.of, store.summaries(ids)), key=_began)


def stalled_quota(store: TaskStore, project: str, agents: Iterable[str], now: float, seconds: float) -> Holders | None:
    """Return the tasks that a project has on these agents, unless one of them has started within so many seconds."""
    tasks = [held for held in held_tasks(store, agents) if held.task.project == project]
    if not tasks or now - _began(tasks[-1]) < seconds:
        return None
    text = "The quota maxRunning is used up by {}, the oldest for {}."
    return Holders(tasks, phrase("found.quota-held", text, _counted(tasks), rough_duration(now - _began(tasks[0]))))


def read_holders(store: TaskStore, full: Sequence[AgentLoad], now: float, project: str) -> Holders:
    """The text is like "web2 is full: 4 runs of heartbeat, the oldest for 9 minutes"."""
    tasks = held_tasks(store, [load.name for load in full[:NAMED]])
    foreign = {
        load.name: {held.task.project for held in tasks if held.task.agent == load.name} - {project}
        for load in full[:NAMED]
    }
    tasks, parts = [held for held in tasks if held.task.project == project], []
    for load in full[:NAMED]:
        if own := [held for held in tasks if held.task.agent == load.name]:
            text = "{} is full: {}, the oldest for {}"
            parts.append(phrase("found.full", text, load.name, _counted(own), rough_duration(now - _began(own[0]))))
            if foreign[load.name]:
                parts.append(phrase("team.also-full", "other projects use its other slots"))
        elif foreign[load.name]:
            parts.append(phrase("team.full", "{} is full with tasks of other projects", load.name))
        if foreign[load.name] and store.ownerships()[load.name].owner == project:
            parts.append(phrase("team.guests", "guests there: {}", ", ".join(sorted(foreign[load.name]))))
    if full[NAMED:]:
        parts.append(phrase("found.full-more", "further agents that fit and are full: {}", len(full) - NAMED))
    if tasks and now - _began(tasks[0]) >= _PARENTS_WAIT and all(held.task.spec.submits for held in tasks):
        text = "all these tasks have `submits`, and hang if they wait for their children (see `dts docs subtasks`)"
        parts.append(phrase("found.full-parents", text))
    return Holders(tasks, in_sequence(parts) if parts else "")


def slot_holders(store: TaskStore, task_id: str) -> str:
    """Return what holds the agents that fit a task; '' unless the task waits for a slot. Raises Unavailable."""
    if not (ready := store.ready_tasks(among=[task_id])):
        return ""
    loads = _fitting_agents(store, ready[0])
    return read_holders(store, loads, store.now(), ready[0].project).text if all(load.full for load in loads) else ""


def has_fitting_agent(store: TaskStore, task: Task) -> bool:
    """Return whether an agent that takes tasks fits this one, with or without a free slot. Raises Unavailable."""
    return bool(_fitting_agents(store, task))


def _fitting_agents(store: TaskStore, task: Task) -> Sequence[AgentLoad]:
    task, _ = SecretLabels(store)([task]).get(task.task_id, (task, ""))
    fleet = FleetReader(store).read(store.now()).serving(task.project, ownerships_for_placement(store))
    return SurveyStore(store).loads(fleet.ready_for(Waiting.of(task).requirements), fleet.borrowed_by(task.project))


def stalled_limit(store: TaskStore, key: str, now: float, seconds: float) -> Holders | None:
    """Return the holders of a limit, unless one of them has started within so many seconds."""
    ids = SurveyStore(store).limit_holder_ids(key)
    tasks = sorted(map(Waiting.of, store.summaries(ids) if ids else ()), key=_began)
    if not tasks or now - _began(tasks[-1]) < seconds:
        return None
    text = "the limit {}, which is held by {}, the oldest for {}"
    return Holders(
        tasks,
        phrase(
            "found.limit-held",
            text,
            without_project_prefix(key),
            _counted(tasks),
            rough_duration(now - _began(tasks[0])),
        ),
    )


def _began(held: Waiting) -> float:
    return to_seconds_or_zero(held.task.started_at or held.task.updated_at)


def _counted(tasks: Sequence[Waiting]) -> str:
    names = Counter(held.name for held in tasks).most_common(NAMED)
    parts = []
    for name, count in names:
        if count == 1:
            parts.append(phrase("found.holder", "1 run of {}", name))
        elif count == len({held.run for held in tasks if held.name == name}):
            parts.append(phrase("found.holder-runs", "{} runs of {}", count, name))
        else:
            parts.append(phrase("found.holder-tasks", "{} tasks of {}", count, name))
    if others := len(tasks) - sum(count for _, count in names):
        parts.append(phrase("found.holder-others", "{} more", others))
    return Phrase(", ".join(parts), "list", *parts)
