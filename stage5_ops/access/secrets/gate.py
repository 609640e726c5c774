"""SecretGate: the part of the start gate that gives a task its secrets, or fails it. Internal."""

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
        self._store, self.keyring = store, keyring
        self._vault = Vault(store)

    def __call__(self, attempts: Sequence[Attempt], grants: Sequence[Grant]) -> list[Grant]:
        """Add the values to the grants of one boot's attempts. One that may not have them is FAILED, and TERMINAL."""
        agent = attempts[0].agent
        labels, answers = self._labels(agent), list(grants)
        given: dict[Attempt, SecretValues] = {}
        failed: list[FinishedAttempt] = []
        for at, (attempt, (answer, fields)) in enumerate(zip(attempts, grants, strict=True)):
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
                if stored := {name: value for name, value in values.items() if name != ATTEMPT_TOKEN}:
                    given[attempt] = SecretValues(stored)
                answers[at] = Grant(answer, fields | {GRANTED: json.dumps(dict(values), ensure_ascii=False)})
        if failed:
            self._store.report(failed, self.keyring.manager)
        if given:
            # Before the answer: if this can't be written, no value leaves, and the agent asks again.
            uses = [((one.task_id, f"attempt:{one.attempt}"), values) for one, values in given.items()]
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
        except (AttributeError, TypeError):
            raise SecretError("another program has changed the task's `secrets` or `secretFiles`") from None
        if names and caller.get().exposed:
            raise SecretError(
                f"the secret {names[0]} can't be sent to {agent}, because a connection on the way has no TLS. "
                "`dts docs secrets` says where it is needed"
            )
        origin = Origin.of(task.trust.origin)
        built_at = StoredTask(fields).built_at or task.created_at
        run, created_at = (origin.job, origin.runs[0].created_at) if origin.runs else (task.job, built_at)
        why = why_outdated(self._store, task.task_id, task.spec, run, created_at)
        if why and not self._may_be_outdated(task, StoredTask(fields)):
            raise SecretError(why)
        return self._vault.reveal(names, run.job_id if run else "", agent, labels, project=task.project)

    def _may_be_outdated(self, task: Task, stored: StoredTask) -> bool:
        """Return whether no operator has brought an old revision back, or has kept it waiting."""
        if task.failures or task.lost:
            return True
        if stored.vouched == "0":
            return False
        # An admin's retry does not cover what is changed after it.
        if not (task.workflow and task.job) or stored.vouched_revision == present_revision(self._store, task.job):
            return True
        (workflow,) = self._store.workflows([task.workflow])
        return bool(workflow and (workflow.trust.trusted or workflow.job_id == task.job.job_id))

    def _labels(self, agent: str) -> dict[str, str]:
        """The server writes the lease of a joined agent, with the labels of its join token."""
        try:
            labels = dict(json.loads(StoredLease(self._store.leases([agent])[agent]).labels_json or "{}"))
        except (ValueError, TypeError):
            labels = {}
        return labels | {AGENT_LABEL: agent}
