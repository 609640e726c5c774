"""Finds the jobs and schedules that name a secret."""

import json
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress

from common.domain.batches import batches
from common.features.notifications.receivers import SECRET, secrets_of_receivers
from common.features.stage5.teams.names import Names
from common.features.stage5.teams.projects import DEFAULT_PROJECT, project_of_name
from common.features.stage5.teams.store import read_projects
from common.store.tasks import TaskStore
from common.text.name_patterns import matches
from common.text.phrases import phrase
from stage5_ops.access.secrets.checks import job_options
from stage5_ops.access.secrets.store import Record
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.settings.chat import CHAT_SECRET
from stage5_ops.base.settings.store import SharedSettings
from stage5_ops.base.store.jobs import JobHash, read_jobs

BATCH = 200


def users_of(store: TaskStore, name: str) -> dict[str, list[str]]:
    """Return the ids of its `jobs` and `schedules`, in its own project. Raises Unavailable."""
    return _definitions(store, name, lambda spec_json: _names(spec_json, name))


def is_receiver(store: TaskStore, name: str) -> bool:
    """Return whether the server, a project, a job or a schedule sends notifications to it. Raises Unavailable."""
    if name == CHAT_SECRET or notified_projects(store, name):
        return True
    url = json.dumps(f"{SECRET}:{name}")
    return any(_definitions(store, name, lambda spec_json: url in spec_json).values())


def _definitions(store: TaskStore, name: str, wanted: Callable[[str], bool]) -> dict[str, list[str]]:
    own = Names(store, frozenset([Names(store).project(name)]))
    job_ids = own.listed(JobKeys(store.keys).all, "set")
    specs = zip(job_ids, read_jobs(store, job_ids, JobHash.spec_json, strict=False), strict=True)
    jobs = [job_id for job_id, job in specs if wanted(job.spec_json)]
    schedule_ids, schedules = own.listed(store.keys.schedules, "zset"), list[str]()
    for batch in batches(schedule_ids, BATCH):
        found = zip(batch, store.schedules(batch), strict=True)
        schedules += [key for key, stored in found if stored and wanted(stored.spec_json)]
    return {"jobs": jobs, "schedules": sorted(schedules)}


def notified_projects(store: TaskStore, name: str) -> list[str]:
    """Return the secret's project if it is a receiver of that project. Raises Unavailable."""
    if name == CHAT_SECRET and not SharedSettings(store).has_notify_url:
        return [DEFAULT_PROJECT]
    projects = read_projects(store.redis, store.keys)
    own = projects[project_of_name(name, projects)]
    return [own.id] if own.notify and name in secrets_of_receivers(own.notify) else []


def foreign_jobs(names: Names, name: str, patterns: Iterable[str]) -> Iterator[tuple[str, str]]:
    """Yield the kind and message of a warning for each pattern that no job of the secret's project can match."""
    project = names.project(name)
    for pattern in patterns:
        beginning, star, _ = pattern.partition("*")
        if names.project(beginning) != project and not (star and project.startswith(beginning)):
            english = "{} matches no job of the project {}, and only that project can use this secret"
            yield "foreign-jobs", phrase("secret.foreign-jobs", english, pattern, project)


def losses(store: TaskStore, name: str, before: Record, after: Record) -> Iterator[tuple[str, str]]:
    """Yield the kind and message of a warning if jobs or schedules lose the secret by a change. Raises Unavailable."""
    if after.any_task or not (before.any_task or set(before.jobs) - set(after.jobs)):
        return
    users = users_of(store, name)
    allowed = (job for job in sorted(users["jobs"]) if before.any_task or matches(before.jobs, job))
    if jobs := [job for job in allowed if not matches(after.jobs, job)]:
        english = "these jobs use {0} and have lost it: {1}. To allow them too: dts secret allow {0} {2}"
        yield "lost", phrase("secret.jobs-lose", english, name, ", ".join(jobs), job_options([*after.jobs, *jobs]))
    if before.any_task and (schedules := _without_access(store, users["schedules"], after, jobs)):
        english = "these schedules use {0} and have lost it: {1}. To allow them again: dts secret allow {0} --any-task"
        yield "lost", phrase("secret.schedules-lose", english, name, ", ".join(schedules))


def _without_access(store: TaskStore, ids: list[str], record: Record, reported: list[str]) -> list[str]:
    """A schedule that runs a job has the access of that job."""
    found = zip(ids, store.schedules(ids), strict=True)
    jobs = {key: json.loads(stored.spec_json).get("job") for key, stored in found if stored}
    return [key for key, job in jobs.items() if not (job and (job in reported or matches(record.jobs, job)))]


def _names(definition: str, name: str) -> bool:
    # Most definitions need not be parsed.
    if name in definition:
        with suppress(ValueError, RecursionError):
            return name in secrets_in(json.loads(definition))
    return False


def secrets_in(value: object) -> Iterator[object]:
    """Yield the secrets of all tasks, receivers and hooks in a definition, wherever they are nested."""
    if isinstance(value, str) and value.startswith("secret:"):
        yield value.removeprefix("secret:")
    elif isinstance(value, list):
        for item in value:
            yield from secrets_in(item)
    elif isinstance(value, dict):
        for field, item in value.items():
            if field in ("secrets", "secretFiles") and isinstance(item, dict):
                yield from item.values()
            elif field == "hook" and isinstance(item, dict):
                yield item.get("secret")
            yield from secrets_in(item)
