"""AttemptTokens: makes and checks the tokens of attempts with `submits`. Only their hashes are stored."""

import re
import secrets
from collections.abc import Iterator
from typing import NamedTuple

from common.domain.ids import name_of
from common.domain.status import Status
from common.domain.task_limits import TASK_ID_PATTERN
from common.features.stage5.jobs.origin import Origin, OriginRun
from common.features.workflows.store import StoredWorkflow
from common.process.tokens import ATTEMPT_PREFIX, hash_secret
from common.store.scripts import Scripts
from common.store.tasks import TaskStore
from common.text.phrases import phrase
from stage5_ops.base.store.runs import read_workflows
from stage5_ops.base.store.tasks import StoredTask, read_task

_SECRET = re.compile(rf"{ATTEMPT_PREFIX}[A-Za-z0-9_-]{{43}}((?:[2-7][0-9a-f])+)")
"""256 random bits, and the id of the task in hex."""
KEPT = 16
"""How many earlier tokens of a task keep their hashes."""
_OF_RUN = StoredTask.job_id, StoredTask.job_revision, StoredTask.created_at, StoredTask.built_at
_OF_TASK = (
    *(StoredTask.task_id, StoredTask.workflow_id, StoredTask.project_text, StoredTask.origin_json, *_OF_RUN),
    *(StoredTask.status, StoredTask.attempt, StoredTask.cancel_requested, StoredTask.tokens, StoredTask.approval_json),
)


class Proof(NamedTuple):
    """What a task-api sends to a task-manager in place of a token."""

    task_id: str
    digest: str

    @classmethod
    def of(cls, secret: str) -> Proof | None:
        """Return None if the secret does not have the form of an attempt's token."""
        found = _SECRET.fullmatch(secret)
        if not found:
            return None
        task_id = bytes.fromhex(found[1]).decode()
        if not re.fullmatch(TASK_ID_PATTERN, task_id):
            return None
        return cls(task_id, hash_secret(secret))


def approval_refusal(job_id: str) -> str:
    """Return why `submits` is refused under the approval of this job."""
    english = (
        "the job {} needs an approval, which can't cover the tasks that a task submits. "
        "Remove `submits` if it is still there, make those tasks steps of the job, and start a new run"
    )
    return phrase("approval.submits", english, job_id)


class AttemptTokens:
    """Thread-safe; raises Unavailable and Unanswered."""

    def __init__(self, store: TaskStore) -> None:
        self._store, self._scripts = store, Scripts(store.redis, store.keys, f"{__package__}.scripts")

    def create(self, task_id: str, attempt: int) -> str:
        """Return a new token for a running attempt."""
        secret = f"{ATTEMPT_PREFIX}{secrets.token_urlsafe(32)}{task_id.encode().hex()}"
        entry = f"{attempt}:{hash_secret(secret)}"
        self._scripts.call("add_token", "", [self._store.keys.task(task_id)], [attempt, entry, KEPT * (len(entry) + 1)])
        return secret

    def holder(self, proof: Proof) -> StoredTask | None:
        """Return the task whose running attempt has this token, or None."""
        task = read_task(self._store, proof.task_id, *_OF_TASK)
        is_running = task.status == Status.RUNNING and not task.cancel_requested
        if not is_running:
            return None
        if f"{task.attempt}:{proof.digest}" not in task.tokens.split():
            return None
        if self._store.hold():
            # A restored store shows attempts as running that have long ended.
            return None
        return task

    def why_needs_approval(self, task: StoredTask) -> str:
        """Return a refusal if an approval applies to the task or its first ancestor, also a later one; otherwise ''."""
        for step, _ in self.steps_around(task):
            if not step.behind_gate and step.approval_json:
                return approval_refusal(step.job_id)
        runs = self.runs_behind(task)
        if not runs:
            return ""
        job_id = self._scripts.call("later_approval", "", [], [part for run in runs for part in run])
        if not job_id:
            return ""
        return approval_refusal(job_id)

    def why_no_retry(self, task_id: str) -> str:
        """Like `why_needs_approval`, for the id of a task."""
        return self.why_needs_approval(read_task(self._store, task_id, *_OF_TASK))

    def runs_behind(self, task: StoredTask) -> list[OriginRun]:
        """Return the runs of jobs that the task or its first ancestor is a part of, the nearest first."""
        return Origin.of(task.origin_json).runs or [
            OriginRun(run.job_id, run.job_revision, run.built_at or run.created_at, _step_name(step))
            for step, workflow in self.steps_around(task)
            for run in (step, workflow)
            if run and run.job_id
        ]

    def steps_around(self, task: StoredTask) -> Iterator[tuple[StoredTask, StoredWorkflow | None]]:
        """Yield the task, and each step in whose child run it is. Each comes with its workflow."""
        if not task.workflow_id:
            yield task, None
            return
        (workflow,) = read_workflows(self._store, [task.workflow_id], StoredWorkflow.parent, *_OF_RUN)
        yield task, workflow
        if workflow.parent:
            yield from self.steps_around(read_task(self._store, workflow.parent, *_OF_TASK))


def _step_name(task: StoredTask) -> str:
    return name_of(task.task_id, task.workflow_id).partition(".")[0] if task.workflow_id else ""
