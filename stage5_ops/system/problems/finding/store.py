"""SurveyStore: what the checks for problems read from Redis, beside the methods of other stores."""

from collections.abc import Container, Sequence
from typing import Any, NamedTuple

from common.features.queries.agents import scored_members
from common.features.queries.waiting import SEEN_WITHIN
from common.features.schedules.store import StoredSchedule
from common.features.stage5.teams.projects import DEFAULT_PROJECT, guest_limit
from common.redis_client.connect import redis_errors
from common.redis_client.fields import names_of
from common.redis_client.hashes import read_hashes
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.formatting import json_object
from common.text.timestamps import to_seconds_or_zero
from stage5_ops.access.secrets.keys import SecretKeys
from stage5_ops.agents.presence.keys import GatewayKeys
from stage5_ops.automation.late_runs.keys import LateKeys
from stage5_ops.automation.notifications.keys import NotificationKeys
from stage5_ops.automation.notifications.store import NotificationStore, StoredNotification
from stage5_ops.base.job_keys import JobKeys
from stage5_ops.base.store.leases import ABILITIES, StoredLease
from stage5_ops.history.archive.keys import ArchiveKeys

PART = 500
"""How many schedules or tasks one script reads. Redis serves nobody else meanwhile."""
_LEASE = (*names_of([StoredLease.boot, StoredLease.host, StoredLease.joined]), *ABILITIES)
_HEALTH = names_of(
    [StoredLease.unready, StoredLease.unready_id, StoredLease.silent, StoredLease.revoked, StoredLease.failing]
)
_TROUBLE = names_of([StoredLease.stalls, StoredLease.stalled_until_ms, StoredLease.lapsed_at_ms, StoredLease.length_ms])


class AgentRow(NamedTuple):
    """An agent as agents.lua returns it. `lease` and `seen` are JSON objects, or ''."""

    name: str
    lease: str
    seen: str = ""
    expected: str = ""


class AgentRows(NamedTuple):
    """All agents, those that are drained, and until when (seconds since 1970) some are in quarantine."""

    agents: list[AgentRow]
    drained: list[str]
    quarantined: dict[str, float]


class AgentLoad(NamedTuple):
    """Whether an agent has no free slot, and when it last started a task, in seconds since 1970."""

    name: str
    full: bool
    last_start: float
    slots: int


class Suspect(NamedTuple):
    """A schedule with `trouble`, one that skips times while `run` has not ended, or else one with an overdue time."""

    id: str
    paused: str
    """As JSON: true, false, or until when."""
    trouble: str
    trouble_id: str
    run: str = ""
    created_at: str = ""
    job: str = ""
    waits_for: str = ""
    """If no task of the run is with an agent: "approval", "limit:" and the key of a limit without a free slot,
    "run:" and the name of the run that has the turn (`oneAtATime`), or the line of a rate."""
    at_limit: str = ""
    """With `overlap: allow`, whether it skips times because of its limit "now", or has done so "lately"."""
    replaced: str = ""
    """With `overlap: replace`, how many runs in a row had started, and were then replaced."""

    def is_paused(self, now: float) -> bool:
        return self.paused != "false" and (self.paused == "true" or to_seconds_or_zero(self.paused.strip('"')) > now)


class Delivery(NamedTuple):
    """How the delivery of a notification has gone so far. Times are in seconds since 1970."""

    url: str
    default: str
    """The index of its receiver in DTS_NOTIFY_URL, if it has no `url`."""
    event: str
    state: str
    error: str
    created_at: float
    tried_at: float
    project: str
    """Whose its receiver is."""


class SurveyStore:
    """Thread-safe; raises Unavailable. It writes nothing."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys = store.redis, store.keys
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")
        self._notifications = NotificationStore(store)

    def agents(self) -> AgentRows:
        """Return all agents that ever ran here, sorted by name."""
        keys = self._keys
        sources = [keys.seen_agents, keys.drained, keys.quarantined, GatewayKeys(keys).leases, keys.agent("")]
        drained, flat, *rows = self._scripts.call("agents", "", sources, [*_LEASE, *_HEALTH, *_TROUBLE])
        quarantined = {name: float(until) / 1000 for name, until in zip(flat[::2], flat[1::2], strict=True)}
        return AgentRows([AgentRow(*row) for row in sorted(rows)], drained, quarantined)

    def loads(self, agents: Sequence[str], borrowed: Container[str] = ()) -> list[AgentLoad]:
        """Return the load of each of these agents. Those in `borrowed` are seen as a guest sees them."""
        keys = [key for agent in agents for key in (self._keys.agent(agent), self._keys.in_flight_tasks(agent))]
        rows = self._scripts.call("loads", "", keys, []) if agents else []
        return [
            AgentLoad(name, held >= (guest_limit(slots) if name in borrowed else slots), at / 1000, slots)
            for name, (held, slots, at) in zip(agents, rows, strict=True)
        ]

    def places_taken(self, limit_key: str) -> int:
        """Return how many tasks hold a slot of a limit."""
        with redis_errors():
            return int(self._redis.scard(self._keys.limit(limit_key)))

    def limit_holder_ids(self, limit_key: str) -> list[str]:
        """Return the tasks that hold a slot of a limit."""
        with redis_errors():
            return list(map(str, self._redis.smembers(self._keys.limit(limit_key))))

    def api_served_at(self) -> float:
        """Return when an API process last served the joined agents, in seconds since 1970; 0 if none ever has."""
        with redis_errors():
            return float(self._redis.hget(GatewayKeys(self._keys).gateway, "until") or 0) / 1000

    def outage_ended_at(self) -> float:
        """Return when joined agents could last reach the server again, in seconds since 1970; 0 without an outage."""
        with redis_errors():
            began, ended = self._redis.hmget(GatewayKeys(self._keys).gateway, ["before", "since"])
        return float(ended) / 1000 if began and ended else 0.0

    def in_one_run(self, task_ids: Sequence[str]) -> bool:
        """Return whether one workflow, with its child runs, has all these tasks."""
        return bool(self._scripts.call("one_run", "", [], task_ids))

    def held_ids(self, agent: str) -> list[str]:
        """Return the oldest tasks of an agent."""
        with redis_errors():
            return list(map(str, self._redis.zrange(self._keys.in_flight_tasks(agent), 0, PART - 1)))

    def waiting_tasks(self, limit: int) -> dict[str, str]:
        """Return up to `limit` tasks of each queue: by its id, a text that changes whenever the task does."""
        keys = self._keys
        queues = [keys.pending, keys.delayed, keys.unplaceable, keys.unreachable, keys.task_prefix]
        return json_object(self._scripts.call("waiting", "", queues, [limit, SEEN_WITHIN * 1000]))

    def next_checks(self) -> dict[str, float]:
        """Return when (ms) the leader checks each schedule next."""
        with redis_errors():
            return dict(scored_members(self._redis.zrange(self._keys.schedules, 0, -1, withscores=True)))

    def suspects(self, schedule_ids: Sequence[str], overdue: int) -> list[Suspect]:
        """Return the suspects among these schedules. A time is overdue after so many seconds."""
        prefixes = [self._keys.schedule_prefix, self._keys.task_prefix, self._keys.workflow_prefix]
        return [
            Suspect(*row)
            for first in range(0, len(schedule_ids), PART)
            for row in self._scripts.call(
                "schedules", "", prefixes, [1000 * overdue, *schedule_ids[first : first + PART]]
            )
        ]

    def schedule_history(self, schedule_id: str) -> list[dict[str, Any]]:
        """Return the history of a schedule, oldest first. An entry that can't be read is empty."""
        with redis_errors():
            return list(map(json_object, self._redis.lrange(self._keys.schedule_history(schedule_id), 0, -1)))

    def versions(self) -> set[str]:
        """Return a text for each job, schedule and secret. It begins with the kind and the id, and changes with it."""
        keys, jobs = self._keys, JobKeys(self._keys)
        sources = [jobs.all, jobs.job(""), keys.schedules, keys.schedule_prefix, SecretKeys(keys).secrets]
        return set(self._scripts.call("versions", "", sources, []).split("\n"))

    def schedules(self, schedule_ids: Sequence[str]) -> list[StoredSchedule]:
        """Return those of the schedules that exist. A key that has another type is left out."""
        hashes = read_hashes(self._redis, [*map(self._keys.schedule, schedule_ids)])
        return [StoredSchedule(fields) for fields in hashes if isinstance(fields, dict) and fields]

    def follower_troubles(self) -> dict[str, str]:
        """Return why each due start of a job with `after` has failed, by its member of `after:due`."""
        with redis_errors():
            troubles = self._redis.hgetall(JobKeys(self._keys).after_troubles)
        return {str(member): str(why) for member, why in troubles.items()}

    def late_names(self, limit: int, projects: Sequence[str]) -> list[str]:
        """Return the names of up to `limit` late runs that have not ended, and of as many in each project."""
        key = LateKeys(self._keys).open
        with redis_errors():
            names = list(map(str, self._redis.zrange(key, 0, limit - 1)))
            for project in projects if len(names) == limit else ():
                names += map(str, self._redis.zrange(self._keys.of_project(project, key), 0, limit - 1))
        return list(dict.fromkeys(names))

    def notification_ids(self, count: int) -> set[str]:
        """Return the ids of the newest `count` notifications, and of the first one in each queue."""
        keys = NotificationKeys(self._keys)
        with redis_errors():
            ids = set(map(str, self._redis.zrange(keys.notifications, -count, -1)))
        return ids | self._notifications.first_in_queues(count) if len(ids) == count else ids

    def deliveries(self, notification_ids: Sequence[str]) -> dict[str, Delivery]:
        """Return the delivery of each notification. Those whose key has another type are left out."""
        hashes = read_hashes(self._redis, [*map(NotificationKeys(self._keys).notification, notification_ids)])
        found = zip(notification_ids, hashes, strict=True)
        return {name: _delivery(StoredNotification(fields)) for name, fields in found if isinstance(fields, dict)}

    def unarchived(self) -> int:
        """Return how many ended tasks wait to be archived."""
        with redis_errors():
            return int(self._redis.zcard(ArchiveKeys(self._keys).queue))

    def stubs(self) -> int:
        """Return how many archived tasks and workflows have a stub in Redis."""
        with redis_errors():
            return int(self._redis.zcard(ArchiveKeys(self._keys).stubs))


def _delivery(stored: StoredNotification) -> Delivery:
    return Delivery(
        url=stored.url,
        # As text, so that one damaged notification does not hide the others.
        default=stored.fields.get(StoredNotification.default.name, ""),
        event=stored.event,
        state=stored.state,
        error=stored.error,
        created_at=to_seconds_or_zero(stored.created_at),
        tried_at=to_seconds_or_zero(stored.tried_at),
        project=stored.project if stored.url else DEFAULT_PROJECT,
    )
