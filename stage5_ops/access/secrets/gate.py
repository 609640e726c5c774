"""SecretGate: the part of the start gate that gives a task its secrets, or fails it.

Before an agent starts an attempt, it asks the start gate. The answer for each attempt is a Grant, with the task's
fields.
"""

import json
import logging
from collections.abc import Mapping, Sequence

from common.domain.attempt import Attempt, FinishedAttempt, LogChunk
from common.domain.errors import CorruptTask
from common.domain.result import Reason, Result
from common.domain.status import Answer, Status
from common.domain.task import Task
from common.domain.tracing import caller
from common.features.queries.overview import AGENT_LABEL
from common.features.stage5.jobs.origin import Origin
from common.features.stage5.secret_values import ATTEMPT_TOKEN, GRANTED, SecretValues
from common.store.codec import decode_task
from common.store.start import Grant
from common.store.tasks import TaskStore
from stage5_ops.access.secrets.checks import present_revision, why_outdated
from stage5_ops.access.secrets.keyring import Keyring
from stage5_ops.access.secrets.store import SecretError
from stage5_ops.access.secrets.vault import Vault
from stage5_ops.base.store.leases import StoredLease
from stage5_ops.base.store.tasks import StoredTask

log = logging.getLogger("dts.secrets")


class SecretGate:
    """Decides by the stored task and the agent's lease, never by a request. Thread-safe; raises Unavailable."""

    def __init__(self, store: TaskStore, keyring: Keyring) -> None:
        self._store = store
        self.keyring = keyring
        self._vault = Vault(store)

    def __call__(self, attempts: Sequence[Attempt], grants: Sequence[Grant]) -> list[Grant]:
        """Add the values of secrets to the grants of one boot's attempts.

        An attempt that may not have its secrets is reported as FAILED, and its answer becomes TERMINAL.
        """
        # A boot is one run of an agent's process, so all attempts have the same agent.
        agent = attempts[0].agent
        labels = self._labels(agent)
        answers = list(grants)
        given: dict[Attempt, SecretValues] = {}
        failed: list[FinishedAttempt] = []
        for at, (attempt, grant) in enumerate(zip(attempts, grants, strict=True)):
            answer, fields = grant
            try:
                values = self._values(fields, agent, labels)
            except SecretError as error:
                log.warning("not started: %s", error, extra={"task_id": attempt.task_id, "attempt": attempt.attempt})
                # Not retried: somebody has to mend the cause first.
                result = Result(Status.FAILED, Reason.SPAWN_ERROR, error=f"not started: {error}", retryable=False)
                failed.append(FinishedAttempt(attempt, result, LogChunk(attempt, 0, "")))
                answers[at] = Grant(Answer.TERMINAL, {})
                continue
            if values:
                # Only the use of stored secrets is recorded, and the attempt's own token is not one of them.
                if stored := {name: value for name, value in values.items() if name != ATTEMPT_TOKEN}:
                    given[attempt] = SecretValues(stored)
                answers[at] = Grant(answer, fields | {GRANTED: json.dumps(dict(values), ensure_ascii=False)})
        if failed:
            self._store.report(failed, self.keyring.manager)
        if given:
            # Record each use before answering. If that fails, the agent gets no secret, and asks again.
            uses = [((attempt.task_id, f"attempt:{attempt.attempt}"), values) for attempt, values in given.items()]
            self._vault.record(uses, f"{self.keyring.manager}/{agent}")
        return answers

    def _values(self, fields: dict[str, str], agent: str, labels: Mapping[str, str]) -> SecretValues | None:
        if "secrets" not in fields and "secretFiles" not in fields:
            return None
        try:
            task = decode_task(fields)
            names = task.spec.secret_names
        except CorruptTask:
            # Whoever reads the grant fails it, as any other task that can't be read.
            return None
        except AttributeError, TypeError:
            raise SecretError("another program has changed the task's `secrets` or `secretFiles`") from None
        if names and caller.get().exposed:
            raise SecretError(
                f"the secret {names[0]} can't be sent to {agent}, because a connection on the way has no TLS. "
                "Turn TLS on, or set DTS_PRIVATE_NETWORKS; `dts docs secrets` says where"
            )
        origin = Origin.of(task.trust.origin)
        built_at = StoredTask(fields).built_at or task.created_at
        if origin.runs:
            # The task descends from the run of a job, and gets the secrets of that job.
            run = origin.job
            created_at = origin.runs[0].created_at
        else:
            run = task.job
            created_at = built_at
        why = why_outdated(self._store, task.task_id, task.spec, run, created_at)
        if why and not self._may_be_outdated(task, StoredTask(fields)):
            raise SecretError(why)
        job_id = run.job_id if run else ""
        return self._vault.reveal(names, job_id, agent, labels, project=task.project)

    def _may_be_outdated(self, task: Task, stored: StoredTask) -> bool:
        """Return whether a task gets its secrets although its job has changed.

        It does, unless an operator has brought the old revision back with a retry, or may have kept it waiting.
        """
        is_automatic_retry = task.failures or task.lost
        if is_automatic_retry:
            return True
        # A retry by hand sets `vouched`: to "1" if an admin has named the task, and otherwise to "0".
        retried_without_admin = stored.vouched == "0"
        if retried_without_admin:
            return False
        if not task.workflow or not task.job:
            return True
        # An admin's retry does not cover what is changed after it.
        if stored.vouched_revision == present_revision(self._store, task.job):
            return True
        (workflow,) = self._store.workflows([task.workflow])
        if not workflow:
            return False
        # An operator could have kept the step waiting, unless the workflow is an admin's or is the job's own run.
        return workflow.trust.trusted or workflow.job_id == task.job.job_id

    def _labels(self, agent: str) -> dict[str, str]:
        """Return an agent's labels. The server writes the lease of a joined agent, with those of its join token."""
        try:
            lease = StoredLease(self._store.leases([agent])[agent])
            labels = dict(json.loads(lease.labels_json or "{}"))
        except ValueError, TypeError:
            labels = {}
        return labels | {AGENT_LABEL: agent}
