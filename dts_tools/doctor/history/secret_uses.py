"""Checks by the audit log that a secret was given only to tasks that may have it: I23.

For secrets that went to an outdated revision, it checks the first start after a task's last retry, while that
revision is kept. It leaves out removed jobs.
"""

import json
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from itertools import chain
from typing import Any

from redis import Redis

from common.domain.attempt import Attempt
from common.domain.status import Verb
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.jobs.origin import Origin
from common.features.stage5.jobs.rewording import differ_only_in_texts
from common.features.stage5.trust import ORIGIN
from common.redis_client.connect import redis_errors
from common.store.keys import Keys
from common.text.name_patterns import matches
from common.text.timestamps import to_seconds
from dts_tools.doctor.history.archived import ArchiveRecords
from dts_tools.doctor.history.invariants import I23, Violation
from dts_tools.doctor.history.reader import TaskRecordsReader
from dts_tools.doctor.history.records import Entry, TaskRecords, entries_of
from dts_tools.doctor.history.trust import Lookup

USED = "secret.use"
"""The verb that the start gate of stage5_ops.access.secrets logs. Its ids: the task, attempt:N, and the secrets.

The use of a receiver has other ids: notify, perhaps a job, and the secret. It gives nothing to a task.
"""
PAGE = 1000
_FIELDS = ("job", "jobRevision", "vouched", "workflow", "trusted", "createdAt", "secrets", "secretFiles", ORIGIN)


def check_secret_uses(redis: Redis, keys: Keys, archive: ArchiveRecords | None = None) -> Iterator[Violation]:
    """Yield each use that was not allowed. Raises Unavailable.

    Only the current rules of a secret are stored. They apply to attempts that started after their last change.
    """
    with redis_errors():
        if not redis.exists(f"{keys.namespace}secrets", f"{keys.namespace}secrets:used"):
            return
        for entry_id, fields in chain(archive.audit() if archive else (), _audit(redis, keys)):
            if fields.get("verb") != USED or " attempt:" not in fields.get("ids", ""):
                continue
            at = int(entry_id.partition("-")[0]) / 1000
            task_id, attempt, *names = fields["ids"].split()
            agent = fields["by"].rpartition("/")[2]
            # I3 reports a task that can't be read.
            with suppress(ValueError, TypeError, AttributeError):
                to = Attempt(task_id, int(attempt.removeprefix("attempt:")), agent)
                for seen in _wrong((redis, keys, archive), at, to, names):
                    yield Violation(I23, task_id, seen, (f"audit: {json.dumps(fields)}",))


def _audit(redis: Redis, keys: Keys) -> Iterator[tuple[str, Mapping[str, str]]]:
    first = "-"
    while True:
        rows: Any = redis.xrange(keys.audit, first, count=PAGE)
        for entry_id, fields in rows:
            first = f"({entry_id}"
            yield entry_id, fields
        if len(rows) < PAGE:
            return


def _wrong(place: tuple[Redis, Keys, ArchiveRecords | None], at: float, to: Attempt, names: list[str]) -> Iterator[str]:
    (redis, keys, archive), task_id, agent = place, to.task_id, to.agent
    with redis.pipeline(transaction=True) as pipe:
        pipe.hmget(keys.task(task_id), *_FIELDS)
        pipe.lrange(keys.history(task_id), 0, -1)
        pipe.hmget(f"{keys.namespace}secrets", names)
        pipe.hmget(keys.agent(agent), "boot", "labels")
        values, history, records, (boot, labels) = pipe.execute(raise_on_error=False)
    if archive and not history and (task := archive.newest([task_id]).get(task_id)):
        values, history = [task.fields.get(name) for name in _FIELDS], task.history
    fields = {name: value or "" for name, value in zip(_FIELDS, values, strict=True)}
    if run := Origin.of(fields[ORIGIN]).job:
        fields |= {"job": run.job_id, "jobRevision": str(run.revision)}
    entries = [entry for entry in entries_of(history) if entry.at <= at + 0.001]
    if not entries:
        # The task was deleted after its retention.
        return
    life = TaskRecords(task_id, None, entries)
    assigned, start = life.granted(to.attempt, Verb.ASSIGN), life.granted(to.attempt, Verb.START)
    if not (assigned and start and assigned.boot[0] == agent):
        yield f"{agent} got the secrets of attempt {to.attempt}, but had no permission to start it"
        return
    asked = {name for kind in ("secrets", "secretFiles") for name in json.loads(fields[kind] or "{}").values()}
    outdated = _why_outdated(TaskRecordsReader(redis, keys).fields, fields, entries_of(history), start)
    # The labels of an earlier boot are unknown.
    known = json.loads(labels or "{}") if boot == assigned.boot[1] else None
    for name, record in zip(names, records, strict=True):
        if name not in asked:
            yield f"it got the secret {name}, which it does not name"
        elif record and (why := _against_rules(json.loads(record), start, fields["job"], (agent, known), outdated)):
            yield f"it got the secret {name}, {why}"


def _why_outdated(lookup: Lookup, task: Mapping[str, str], entries: Sequence[Entry], start: Entry) -> str:
    """Return why the attempt must not get the secrets of its job, which was changed before its start; otherwise ''."""
    retried = max((at for at, entry in enumerate(entries) if entry.verb is Verb.RETRY), default=0)
    # The hash only says who made the last retry, and automatic retries keep their secrets.
    if not task["job"] or next((entry for entry in entries[retried:] if entry.verb is Verb.START), None) != start:
        return ""
    did = "retried" if task["vouched"] == "0" else ""
    if task["workflow"] and task["trusted"] and not retried:
        created, trusted, job = lookup(f"workflow:{task['workflow']}", "createdAt", "trusted", "job")
        did = "kept waiting" if created == task["createdAt"] and not trusted and job != task["job"] else ""
    if did and _was_changed(lookup, task["job"], int(task["jobRevision"]), start.at):
        return f"although its job had changed, and it was {did} without an admin naming it"
    return ""


def _was_changed(lookup: Lookup, job_id: str, revision: int, before: float) -> bool:
    """Return whether more than the job's titles and descriptions had changed between a revision and a time."""
    key = f"job:{job_id}:revisions"
    while True:
        old, new, about = lookup(key, str(revision), str(revision + 1), f"{revision + 1}:about")
        if not (old and about) or to_seconds(json.loads(about)["updatedAt"]) >= before:
            return False
        if not differ_only_in_texts([old, new]):
            return True
        revision += 1


def _against_rules(
    rules: Mapping[str, Any], start: Entry, job: str, to: tuple[str, dict[str, str] | None], outdated: str
) -> str:
    if to_seconds(rules.get("updatedAt", "")) >= start.at:
        return ""
    if not rules.get("anyTask") and not (job and matches(rules.get("jobs", ()), job)):
        return f"which the job {job} may not use" if job else "which is only for jobs"
    if outdated and not rules.get("anyTask"):
        return outdated
    agent, known = to
    wanted = rules.get("labels", {})
    labels = (wanted if known is None else known) | {AGENT_LABEL: agent}
    return "" if wanted.items() <= labels.items() else f"which is not for an agent with the labels of {agent}"
