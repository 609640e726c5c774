"""The service of every task-manager that starts the jobs with `after`. Internal.

The script that ends a run adds its followers to after:due, and the script that creates a follower's run removes it
(common/store/scripts/stage5/ends.lua). So everything here can be repeated, also by several task-managers at once.
"""

import json
import logging
import threading
from collections.abc import Container
from dataclasses import dataclass
from typing import Any, Self

from common.domain.errors import DtsError, InvalidJob
from common.domain.phrases import phrase
from common.domain.stage5.references import BadValue
from common.domain.status import Answer
from common.domain.timestamps import to_seconds
from common.domain.versions import AFTER
from common.process.failpoints import failpoint
from common.process.service import UNTIL_WOKEN, Service
from common.store.tasks import TaskStore
from stage5_ops.automation.jobs.after import After
from stage5_ops.automation.jobs.flows.follower_store import FollowerStore
from stage5_ops.automation.jobs.flows.run_values import RunValues, Sources, read_run_values, sources_of
from stage5_ops.automation.jobs.starting import Cause, JobStarter, Start
from stage5_ops.automation.jobs.store import JobStore
from stage5_ops.base.runs import RunRef

log = logging.getLogger("dts.after")

BATCH = 50
REST, AGAIN, AGAIN_AT_MOST = 0.5, 15, 900
"""In seconds: between two looks at the store, and the least and the most between two tries of a start."""


@dataclass(frozen=True, slots=True)
class DueStart:
    """A follower, and the run whose end starts it."""

    follower: str
    run: RunRef
    created_at: str

    @classmethod
    def parse(cls, member: str) -> Self:
        """Read a member of after:due. Raises ValueError."""
        follower, run, created_at = member.split()
        return cls(follower, RunRef.parse(run), created_at)


@dataclass(frozen=True, slots=True)
class RunEnd:
    """What the store has noted about that run, which may have left Redis since."""

    job_id: str
    params: dict[str, Any]
    started_by: str
    time: float
    jobs: list[str]

    @classmethod
    def parse(cls, text: str) -> Self:
        """Read a value of after:ends. Raises ValueError, KeyError and TypeError."""
        note = json.loads(text)
        jobs = json.loads(note["lineage"])["jobs"]
        return cls(note["job"], json.loads(note["params"]), note["startedBy"], to_seconds(note["at"]), jobs)


class Followers(Service):
    """A start that fails is tried again without a time limit, and is the problem follower-stuck meanwhile."""

    name = "followers"

    def __init__(self, store: TaskStore, by: str, used: Container[str] = (AFTER,)) -> None:
        """`used` has the features in use. Until `after` is among them, it sends no command and waits for `wakeup`."""
        self._store, self._used, self._starts = store, used, FollowerStore(store, by)
        self._jobs, self._starter = JobStore(store), JobStarter(store)
        self.wakeup: threading.Event = threading.Event()

    def step(self) -> float:
        if AFTER not in self._used:
            return UNTIL_WOKEN
        if not self._starts.any_waiting() or self._store.hold():
            return REST
        now = self._store.now()
        due = self._starts.due(now, BATCH)
        for member, note in due:
            pause: float = AGAIN
            try:
                end = RunEnd.parse(note)
                # Refused starts pile up, so old ones are tried less often.
                pause = min(max(AGAIN, (now - end.time) / 100), AGAIN_AT_MOST)
                why = self._try(member, end)
            except (DtsError, ValueError, KeyError, TypeError) as error:
                # A refusal, damaged data or an archive that is away must not hold up the other followers.
                why = str(error) or repr(error)
            if self._starts.postpone(member, why, pause):
                log.warning("the job %s can't start: %s", " after ".join(member.split()[:2]), why)
        return 0 if len(due) == BATCH else REST

    def _try(self, member: str, end: RunEnd) -> str:
        """Return why the start must be tried again, or ''. Raises Rejected and BadValue if it is refused."""
        due = DueStart.parse(member)
        stored = self._jobs.get(due.follower)
        after = stored.job.after if stored else None
        if not (stored and after and after.job == end.job_id):
            log.warning("%s is not started after %s: it no longer follows that job", due.follower, due.run.id)
            return ""
        results = self._results(after, due)
        cause = Cause(("follows", member), end.jobs, end.time, trusted=results.trusted)
        start = Start(due.follower, _params(after, end, results), end.started_by, revision=stored.revision)
        answer = self._starter.start_caused(start, cause)
        failpoint("follower-started")
        if answer is Answer.FULL:
            return phrase("flow.full", "too many tasks wait")
        return "" if answer is Answer.OK else phrase("flow.changed", "the job was changed at the same time")

    def _results(self, after: After, due: DueStart) -> RunValues:
        wanted = {reference.task for reference in after.references.values() if reference.task}
        sources: Sources = {after.job: due.run.id}
        if wanted and due.run.kind == "workflow":
            (stored,) = self._store.workflows([due.run.id])
            if stored is None:
                raise InvalidJob(phrase("nested.gone", "{} does not exist any more", due.run.id))
            sources = sources_of(stored)
        return read_run_values(self._store, {name: sources[name] for name in wanted & sources.keys()}, due.created_at)


def _params(after: After, end: RunEnd, results: RunValues) -> dict[str, Any]:
    params = dict(after.params)
    for name, reference in after.references.items():
        values, source = (results.values, reference.task) if reference.task else (end.params, reference.param)
        if source not in values:
            raise BadValue(
                phrase("flow.no-value", "after.params.{}: that run has no value for {}", name, str(reference))
            )
        params[name] = reference.select(values[source])
        if params[name] is None and reference.param:
            # An optional parameter was left out, so the follower's default applies.
            del params[name]
    return params
