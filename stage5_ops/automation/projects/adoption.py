"""Finds what a new project would adopt, and what would break at its border."""

import shlex
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from functools import cached_property
from typing import Annotated, TypedDict

from pydantic import Field

from common.contracts import Candidate
from common.domain.errors import Rejected
from common.domain.status import Status
from common.domain.task import Task, TaskSpec
from common.features.notifications.options import detect_format
from common.features.notifications.urls import receiver_urls
from common.features.queries.overview import AGENT_LABEL
from common.features.schedules.schedule import Schedule
from common.features.stage5.teams.advice import resembles_project
from common.features.stage5.teams.projects import DEFAULT_PROJECT, Ownership, project_of_name
from common.features.stage5.trust import Trust, kinds_refused
from common.features.upgrades.agents import takes_guests
from common.features.workflows.left_out import joined_agents
from common.store.tasks import TaskStore
from common.strategies.pool import fits, requirements_of
from common.text.name_patterns import matches
from stage5_ops.access.secrets.placement import SecretLabels
from stage5_ops.access.secrets.store import SecretStore
from stage5_ops.agents.ownership.store import Machines, no_guests, unknown_machine
from stage5_ops.automation.jobs.graph import paths_from
from stage5_ops.automation.jobs.model import Job
from stage5_ops.automation.jobs.references.listing import references_of
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.automation.jobs.values import agent_labels
from stage5_ops.automation.pause_records.store import PauseStore
from stage5_ops.automation.projects.contents import names_with_prefix, some_of
from stage5_ops.automation.projects.run_store import MOST_CHECKED, runs_using
from stage5_ops.automation.projects.store import ProjectStore
from stage5_ops.base.store.loans import own_machines

_OWN = " of its own, which `user`, `submits` and `onEach` need"
_REMEDIES = {
    "job": "Rename one of them, or start that job with a hook or a runner's token",
    "secret": "Enter the same value again with `dts secret set`, under a name {}, and use that name",
    "calendar": "Give the calendar a name without a project's prefix; then all projects can use it",
}


class AdoptionReport(TypedDict):
    """What adding a project does."""

    adopted: Annotated[list[str], Field(description="what it gets, like `job billing-export` or `machine db1`")]
    obstacles: Annotated[list[str], Field(description="what would break, and the remedy. With any, it is not added")]
    notes: Annotated[list[str], Field(description="what else changes")]


class Adoption:
    """The check for a project that is new, or gets the machines `agents`. It changes nothing; raises Unavailable."""

    def __init__(self, store: TaskStore, project: str, agents: Sequence[str] = (), borrow: Sequence[str] = ()) -> None:
        self._store, self._project, self._prefix, self._taken = store, project, f"{project}-", sorted(set(agents))
        self._borrowed = sorted(set(borrow))
        self._others = ProjectStore(store).all().keys() - {DEFAULT_PROJECT}
        self._names = names_with_prefix(store, project)
        self._ownerships = store.ownerships()
        self._jobs: dict[str, Job] = {}
        self._schedules: dict[str, Schedule] = {}
        self._untrusted: set[str] = set()

    def report(self, max_waiting: int | None = None) -> AdoptionReport:
        """Return what the project would get, and what prevents that."""
        refusals = {agent: Machines(self._store).why_not_given(agent) for agent in self._taken}
        kinds = self._names | {"machine": [agent for agent in self._taken if not refusals[agent]]}
        adopted = [f"{kind} {name}" for kind, names in kinds.items() for name in names]
        if not (adopted or refusals or self._borrowed):
            return {"adopted": [], "obstacles": [], "notes": [*self._similar_names()]}
        self._read_definitions()
        obstacles = [
            *(why for name, definition in self._definitions for why in crossings(self._project, name, definition)),
            *self._shared_keys("limit"),
            *self._shared_keys("rate"),
            *self._server_receivers(),
            *filter(None, refusals.values()),
            *self._refused_loans(),
            *self._stranded_schedules(),
            *self._unfinished_runs(),
        ]
        notes = [*self._stranded_jobs(), *self._smaller_rollouts(), *self._similar_names()]
        notes += [*self._wide_secrets(), *self._unsigned_webhooks(), *self._large_runs(max_waiting)]
        if self._borrowed:
            notes.append(
                f"{self._project} borrows {some_of(self._borrowed)}. Its tasks run there in a sandbox, without the "
                "machine's own files: `dts docs sandbox`. The owner can read their secrets, and their results are "
                "untrusted"
            )
        return {"adopted": adopted, "obstacles": obstacles, "notes": notes}

    def gift_warnings(self) -> list[str]:
        """Return which definitions lose machines if the project exists already, and only gets `agents`."""
        self._read_definitions()
        stranded = [
            f"scheduled runs of {some_of(names)} have lost their last machine. To pause them: `{_pause_command(names)}`"
            for names in self._schedules_by_lack().values()
        ]
        return [*stranded, *self._stranded_jobs(), *self._smaller_rollouts()]

    def _read_definitions(self) -> None:
        """Damaged definitions are left out, because they can't run anyway."""
        jobs = JobStore(self._store)
        for job in filter(None, jobs.read(jobs.ids())):
            with suppress(Rejected):
                self._jobs[job.job_id] = job.job
                self._untrusted.update([] if job.trusted else [job.job_id])
        for schedule in filter(None, self._store.schedules(sorted(self._store.schedule_ids()))):
            with suppress(Rejected):
                self._schedules[schedule.schedule_id] = schedule.schedule
                if not (schedule.trusted or schedule.schedule.job):
                    self._untrusted.add(schedule.schedule_id)

    @property
    def _definitions(self) -> list[tuple[str, Job | Schedule]]:
        """A job's own schedule is a part of that job."""
        own = {name for name, job in self._jobs.items() if job.schedule}
        return [*self._jobs.items(), *(pair for pair in self._schedules.items() if pair[0] not in own)]

    def _shared_keys(self, wanted_kind: str) -> Iterator[str]:
        users: dict[str, tuple[list[str], list[str]]] = {}
        for name, definition in self._definitions:
            for kind, key in references_of(name, definition):
                if kind == wanted_kind and project_of_name(name, self._others) == DEFAULT_PROJECT:
                    users.setdefault(key, ([], []))[name.startswith(self._prefix)].append(name)
        for key, (staying, moving) in sorted(users.items()):
            if staying and moving:
                yield (
                    f"the key {key!r} of `{wanted_kind}s` would no longer apply between {some_of(moving)} and "
                    f"{some_of(staying)}, because it counts within a project. Give one side another key, or rename "
                    "them so that they are in one project"
                )

    def _server_receivers(self) -> Iterator[str]:
        for name in self._names["secret"]:
            if name in self._store.notify_secrets:
                remedy = _REMEDIES["secret"].format(f"without {self._prefix}")
                yield f"DTS_NOTIFY_URL names the secret {name}, which the project would own. {remedy}"

    def _refused_loans(self) -> Iterator[str]:
        joined = {agent.agent_id for agent in joined_agents(self._store.redis, self._store.keys)}
        for agent, lease in self._store.leases(self._borrowed).items():
            if agent not in joined:
                yield unknown_machine(agent)
            elif agent in self._taken:
                yield f"{agent} can be transferred or borrowed, but not both"
            elif lease and not takes_guests(lease):
                yield no_guests(agent)

    def _large_runs(self, max_waiting: int | None) -> Iterator[str]:
        for name, definition in self._definitions:
            steps = definition.workflow.tasks.values() if definition.workflow and name.startswith(self._prefix) else ()
            if max_waiting and (size := sum(step.shards or 1 for step in steps)) > max_waiting:
                yield f"a run of {name} has {size} tasks, so it can't start unless you raise --max-waiting"

    def _stranded_schedules(self) -> Iterator[str]:
        for (project, lacking), names in self._schedules_by_lack().items():
            remedy = "Transfer one with --agent NAME" + ("" if _OWN in lacking else ", borrow one with --borrow NAME")
            yield (
                f"scheduled runs of {some_of(names)} would have {lacking}. "
                f"{remedy if project == self._project else 'Take fewer machines along'}, "
                f"or pause them until {project} has one: `{_pause_command(names)}`"
            )

    def _schedules_by_lack(self) -> dict[tuple[str, str], list[str]]:
        """Return the active schedules without a machine, by their project and the machine that they would lack."""
        found: dict[tuple[str, str], list[str]] = {}
        paused = PauseStore(self._store).paused_schedules()
        for name, schedule in self._schedules.items():
            if name not in paused and (lacking := self._lacking_machine(name, schedule)):
                found.setdefault((self._projects_of(name)[1], lacking), []).append(name)
        return found

    def _similar_names(self) -> Iterator[str]:
        stored = {*JobStore(self._store).ids(), *self._store.schedule_ids()}
        if names := sorted(name for name in stored if resembles_project(name, self._project)):
            yield f"these stay in default, because their names don't begin with {self._prefix}: {some_of(names)}"

    def _stranded_jobs(self) -> Iterator[str]:
        stranded: dict[str, set[str]] = {}
        for name, definition in self._definitions:
            if self._lacking_machine(name, definition):
                stranded.setdefault(self._projects_of(name)[1], set()).add(name)
        for project, names in sorted(stranded.items()):
            yield (
                f"runs of {some_of(sorted(names))} will wait until {project} has a machine for them. "
                f"`dts agent token --project {project}` adds one, and `dts agent share` lends one"
            )

    def _lacking_machine(self, name: str, definition: Job | Schedule) -> str:
        """Describe the machine that a definition would lack because of the new project; '' if it lacks none."""
        old, new = self._projects_of(name)
        for task in self._tasks(name, definition) if old != new or self._taken else ():
            asked, moved = requirements_of(task), requirements_of(replace(task, project=new))
            before = [machine.agent for machine in self._machines if fits(machine, asked)]
            if (before or old != new) and not any(fits(machine, moved) for machine in self._machines_afterwards):
                wanted = _pairs(task.spec.labels)
                labels = f" with {', '.join(sorted(wanted))}" if wanted else ""
                borrowed = any(new in self._afterwards(agent).guests for agent in before)
                own = _OWN if borrowed else ""
                return f"no machine{labels}{own}" + (f" (now it has {some_of(sorted(before))})" if before else "")
        return ""

    def _smaller_rollouts(self) -> Iterator[str]:
        """A rollout still succeeds on fewer machines, so nothing else would report this."""
        for name, definition in self._definitions:
            old, new = self._projects_of(name)
            for what, choices in _machine_choices(definition):
                if lost := sorted(
                    agent
                    for agent, labels in self._labels.items()
                    if self._ownerships[agent].owner == old and self._afterwards(agent).owner != new
                    if any(wanted <= labels for wanted in choices)
                ):
                    yield (
                        f"{what} of {name} will no longer reach {some_of(lost)}, because it uses only machines that "
                        f"{new} owns. If that work is still needed there, their owner needs a copy of {name}"
                    )

    def _projects_of(self, name: str) -> tuple[str, str]:
        """Return the project of a definition before the change, and after it."""
        old = project_of_name(name, self._others)
        return old, self._project if name.startswith(self._prefix) else old

    def _afterwards(self, agent: str) -> Ownership:
        machine = Ownership(self._project) if agent in self._taken else self._ownerships[agent]
        return Ownership(machine.owner, (*machine.guests, self._project)) if agent in self._borrowed else machine

    def _tasks(self, name: str, definition: Job | Schedule) -> Iterator[Task]:
        """Yield the tasks of a definition as the scheduler gets them now, also those of the jobs that it names."""
        project = self._projects_of(name)[0]
        named = definition.step_jobs if isinstance(definition, Job) else definition.jobs
        parts = {"": definition} | {job: self._jobs[job] for job in self._reached(named)}
        steps = [step for part in parts.values() if part.workflow for step in part.workflow.tasks.values()]
        rolled_out = self._reached([step.job for step in steps if step.job and step.on_each])
        for job, part in parts.items():
            specs: list[TaskSpec | None] = (
                [step for step in part.workflow.tasks.values() if not step.job] if part.workflow else [part.task]
            )
            trusted = (job or name) not in self._untrusted
            for spec in filter(None, specs):
                trust = Trust(trusted, in_rollout=bool(job in rolled_out or vars(spec).get("on_each")))
                known = spec.model_copy(update={"labels": _constant(spec.labels)})
                task = Task(name, known, Status.PENDING, trust=trust, project=project)
                yield SecretLabels(self._store)([task]).get(name, (task,))[0]

    def _reached(self, jobs: Collection[str]) -> list[str]:
        """Return these jobs, and those that their steps run at any depth."""
        found = paths_from("", lambda job: self._jobs.keys() & (self._jobs[job].step_jobs if job else jobs))
        return list(filter(None, found))

    @cached_property
    def _machines(self) -> list[Candidate]:
        """The connected agents, and the joined ones that are away."""
        store = self._store
        leases, seen = store.leases(store.agents()), store.seen_agents()
        joined = [agent.agent_id for agent in joined_agents(store.redis, store.keys)]
        machines = []
        for own in own_machines(store, [*filter(leases.get, leases), *joined]):
            lease = leases.get(own.agent)
            last = lease or seen.get(own.agent, {})
            machine = Candidate(own.agent, "", 1, labels=own.labels, types=own.types)
            machine.lacks, machine.users = own.lacks | kinds_refused(last), frozenset(last.get("users", "").split(","))
            machine.ownership, machine.takes_guests = self._ownerships[own.agent], not lease or takes_guests(lease)
            machines.append(machine)
        return machines

    @cached_property
    def _machines_afterwards(self) -> list[Candidate]:
        return [replace(machine, ownership=self._afterwards(machine.agent)) for machine in self._machines]

    @cached_property
    def _labels(self) -> dict[str, set[str]]:
        return {machine.agent: _pairs(machine.labels) for machine in self._machines}

    def _unfinished_runs(self) -> Iterator[str]:
        runs = runs_using(self._store, self._prefix, self._others) if any(self._names.values()) else []
        if runs is None:
            yield f"default has over {MOST_CHECKED:,} unfinished tasks, too many to check. Try again when it has fewer"
        elif runs:
            yield (
                f"unfinished runs use what it would adopt: {some_of(runs)}. Wait for their end, or cancel them. "
                "`dts schedule pause` keeps new ones from starting"
            )

    def _unsigned_webhooks(self) -> Iterator[str]:
        names = {
            name
            for name, definition in self._definitions
            if self._store.signs_webhooks and name.startswith(self._prefix)
            for url in receiver_urls(definition.document())
            if url.lower().startswith(("http", "secret:")) and not detect_format(url)[0]
        }
        if names:
            yield (
                f"the webhooks of {some_of(sorted(names))} will no longer be signed with DTS_NOTIFY_SECRET. If a "
                "receiver checks that, put its URL and a signing key of its own into a secret: `dts docs notifications`"
            )

    def _wide_secrets(self) -> Iterator[str]:
        jobs = [name for name in self._jobs if project_of_name(name, self._others) == DEFAULT_PROJECT]
        for secret in SecretStore(self._store).all():
            moves, record = secret.name.startswith(self._prefix), secret.record
            if moves and record.any_task:
                yield f"the secret {secret.name} is for any task, but will serve only the tasks of {self._project}"
            elif project_of_name(secret.name, self._others) == DEFAULT_PROJECT and (
                lost := [job for job in jobs if job.startswith(self._prefix) != moves and matches(record.jobs, job)]
            ):
                yield f"the job patterns of the secret {secret.name} will no longer cover {some_of(lost)}"


def crossings(project: str, name: str, definition: Job | Schedule) -> Iterator[str]:
    """Describe each reference of a definition that would cross the border of a new project."""
    moves, what = name.startswith(f"{project}-"), "job" if isinstance(definition, Job) else "schedule"
    for kind, target in references_of(name, definition):
        # Everybody may use the calendars of default.
        follows = target.startswith(f"{project}-")
        if kind in _REMEDIES and moves != follows and not (kind == "calendar" and moves):
            place = "would stay outside of" if moves else "would move into"
            verb = _use_of_job(definition, target) if kind == "job" else "uses"
            remedy = _REMEDIES[kind].format(f"that begins with {project}-" if moves else f"without {project}-")
            yield f"the {what} {name} {verb} the {kind} {target}, which {place} {project}. {remedy}"


def _pause_command(names: Sequence[str]) -> str:
    listed = shlex.join(names)
    return f"for id in {listed}; do dts schedule pause $id; done" if names[1:] else f"dts schedule pause {listed}"


def _use_of_job(definition: Job | Schedule, job: str) -> str:
    if isinstance(definition, Job) and definition.after and job in definition.after.jobs:
        return "runs `after`"
    return "has a step that runs" if definition.workflow else "starts"


def _machine_choices(definition: Job | Schedule) -> Iterator[tuple[str, list[set[str]]]]:
    """Yield the parts that choose among a project's own machines. A machine needs one of the sets of labels."""
    choices = []
    for step in definition.workflow.tasks.values() if definition.workflow else ():
        if isinstance(step.on_each, list):
            choices += [_pairs({AGENT_LABEL: agent}) for agent in step.on_each]
        elif step.on_each is True:
            choices.append(_pairs(step.labels))
    if choices:
        yield "`onEach`", choices
    for name, labels in agent_labels(definition.params).items() if isinstance(definition, Job) else ():
        yield f"the parameter {name}", [_pairs(labels)]


def _pairs(labels: Mapping[str, object]) -> set[str]:
    return {f"{label}={value}" for label, value in _constant(labels).items()}


def _constant(labels: Mapping[str, object]) -> dict[str, str]:
    # The value of a label can come from a parameter; any machine may fit that.
    return {label: value for label, value in labels.items() if isinstance(value, str)}
