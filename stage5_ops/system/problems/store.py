"""Stores the list of problems, who was notified of each, and which are silenced."""

import json
import logging
from collections.abc import Collection, Mapping, Sequence
from dataclasses import asdict, dataclass, field, replace
from functools import lru_cache
from itertools import chain
from typing import Any, Literal, Self

from common.domain.status import Answer
from common.redis_client.connect import redis_errors
from common.redis_client.when_full import write_when_full
from common.store.base import milliseconds
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.phrases import decode_phrases, encode_phrases, phrases_in, with_phrases
from common.text.timestamps import from_seconds
from dts_client.problems import why_stuck
from stage5_ops.automation.notifications.keys import NotificationKeys
from stage5_ops.automation.notifications.store import RETENTION
from stage5_ops.base.problems import Problem, ProblemKind, ProblemList, SilenceDocument, full_id, split_id
from stage5_ops.system.problems.keys import ProblemKeys

log = logging.getLogger("dts.problems")

SILENCE = "silence:"
KINDS = list(ProblemKind)
ABANDONED = 60.0
"""If the last scan is older than so many seconds, no task-manager is scanning."""


@dataclass(frozen=True, slots=True)
class Recipient:
    """A receiver of one problem. It is stored, because the runs that named it may be gone when the problem ends."""

    url: str = field(repr=False)
    """'' for the receiver in DTS_NOTIFY_URL with the index `default`."""
    headers: Mapping[str, str] = field(repr=False)
    default: int
    job: str
    """The job whose right to a secret counts."""
    events: Sequence[str]
    notified_at: float = 0.0
    project: str = ""
    """Only for a problem of the server: the project whose work names this receiver, if the server has projects."""

    def document(self) -> dict[str, Any]:
        # The stored form has `project` only if it is set.
        return {name: value for name, value in asdict(self).items() if value or name != "project"}

    @property
    def key(self) -> str:
        return json.dumps([self.url, self.headers, self.default, self.project], sort_keys=True)


@dataclass(frozen=True, slots=True)
class Entry:
    """A problem as it was last found. Its durations are seconds in which task-managers were scanning."""

    problem: Problem
    found_by: str
    ended_at: str = ""
    """An entry stays for a while after its end, so that a problem that comes and goes is one problem."""
    lasted: float = 0.0
    unseen: float = 0.0
    notified: Sequence[Recipient] = ()

    def document(self) -> dict[str, Any]:
        plain = {name: getattr(self, name) for name in self.__dataclass_fields__}
        return plain | {"problem": self.problem.document(), "notified": list(map(Recipient.document, self.notified))}

    @classmethod
    def of(cls, document: dict[str, Any]) -> Self:
        notified = [Recipient(**recipient) for recipient in document["notified"]]
        fields: dict[str, Any] = document | {"problem": Problem.of(document["problem"]), "notified": notified}
        return cls(**fields)


@dataclass(frozen=True, slots=True)
class Scan:
    """The result of a scan. `at` is the store's time in seconds, and 0 before the first scan."""

    version: str
    silences: Mapping[str, str]
    """The id of a problem -> a timestamp, which may have passed."""
    at: float = 0.0
    entries: Sequence[Entry] = ()
    has_receiver: bool = False

    def silenced_until(self, problem_id: str) -> str:
        """Return the end of a problem's silence; '' if it has none."""
        until = max(self.silences.get(name, "") for name in silencing_ids(problem_id))
        return until if until and until > from_seconds(self.at) else ""

    def listed(self) -> ProblemList:
        """Return the problems that have not ended, causes first."""
        problems = [entry.problem for entry in self.entries if not entry.ended_at]
        problems = [replace(problem, silenced_until=self.silenced_until(problem.id)) for problem in problems]
        problems.sort(key=lambda problem: KINDS.index(problem.kind))
        now = from_seconds(self.at) if self.at else ""
        silences = [
            SilenceDocument(problemId=problem_id, silencedUntil=until)
            for problem_id, until in sorted(self.silences.items())
            if until > now
        ]
        return ProblemList(problems, now, self.has_receiver, silences)


class ProblemStore:
    """Problems in the Redis of `store`. Thread-safe; raises Unavailable and Unanswered. Repeating is safe."""

    def __init__(self, store: TaskStore) -> None:
        self._redis, self._keys = store.redis, ProblemKeys(store.keys)
        self._notifications = NotificationKeys(store.keys)
        self._scripts = Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def read(self) -> Scan:
        """Return the last scan. One that is damaged counts as none, so that the next scan replaces it."""
        with redis_errors():
            fields: dict[Any, Any] = self._redis.hgetall(self._keys.problems)
        silences = {name.removeprefix(SILENCE): until for name, until in fields.items() if name.startswith(SILENCE)}
        empty = Scan(fields.get("version", "0"), silences)
        if "scan" not in fields:
            return empty
        try:
            return replace(_decoded(fields["scan"]), version=empty.version, silences=silences)
        except ValueError, KeyError, TypeError:
            log.warning("the stored list of problems is damaged, so open problems are reported again")
            return empty

    def record(self, scan: Scan, notifications: Mapping[str, Mapping[str, str]], by: str) -> Answer:
        """Store a scan and its notifications, by their ids. STALE_STATE if `scan.version` is not the stored one."""
        entries = [entry.document() for entry in scan.entries]
        phrases = encode_phrases(phrases_in(entries))
        stored = json.dumps({"at": scan.at, "entries": entries, "phrases": phrases, "hasReceiver": scan.has_receiver})
        messages = [[name, *chain(*fields.items())] for name, fields in notifications.items()]
        over = [SILENCE + problem_id for problem_id in scan.silences if not scan.silenced_until(problem_id)]
        names = self._notifications
        keys = [self._keys.problems, names.notifications_due, names.notifications, names.notification_prefix]
        args: list[Any] = [scan.version, stored, milliseconds(RETENTION), json.dumps(messages, ensure_ascii=False)]
        return Answer(self._scripts.call("record_problems", by, keys, [*args, *over]))

    def silence(self, problem_id: str, seconds: float, by: str) -> Answer:
        """Silence a problem from now on; 0 ends its silence. SAME if there was none to end."""
        args: list[Any] = [SILENCE + problem_id, round(seconds * 1000)]
        return Answer(self._scripts.call("silence_problem", by, [self._keys.problems], args))

    def request_scan(self, seconds: float) -> None:
        """Ask the task-managers to scan within so many seconds."""
        write_when_full(self._redis, "SET", self._keys.wanted, "1", "PX", str(milliseconds(seconds)))

    def scan_requested(self) -> bool:
        with redis_errors():
            return bool(self._redis.exists(self._keys.wanted))


@lru_cache(1)
def _decoded(text: str) -> Scan:
    """Decode a stored scan once, and not for each request that lists jobs or shows a page."""
    stored = json.loads(text)
    documents = with_phrases(stored["entries"], decode_phrases(stored["phrases"]))
    entries = [Entry.of(entry) for entry in documents if entry["problem"]["kind"] in KINDS]
    return Scan("", {}, float(stored["at"]), entries, stored["hasReceiver"])


def silencing_ids(problem_id: str) -> list[str]:
    """Return the ids whose silence counts for this problem.

    An agent whose machine reboots is either lost or stopped, so the silence of `agent-lost` counts for both. That of
    `redundancy-lost` counts for each server of a cluster.
    """
    project, local_id = split_id(problem_id)
    kind, _, subject = local_id.partition(":")
    if kind == ProblemKind.REDUNDANCY_LOST and subject:
        return [problem_id, kind]
    lost = full_id(project, f"{ProblemKind.AGENT_LOST}:{subject}")
    return [problem_id, lost] if kind == ProblemKind.NO_AGENT_FITS else [problem_id]


def stuck_ids(store: TaskStore, what: Literal["jobs", "schedules"]) -> Collection[str]:
    """Return the jobs or schedules that a problem of the last scan holds up; none if no task-manager is scanning."""
    scan = ProblemStore(store).read()
    stuck = why_stuck(map(Problem.document, scan.listed().problems), what)
    return stuck if stuck and store.now() - scan.at <= ABANDONED else ()
